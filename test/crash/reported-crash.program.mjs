// An application whose listener kills it. It prints what `onError` gets, and then ends.
import { writeSync } from 'node:fs';
import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { MessageListener, MmmqModule, Producer } from '../../dist/index.js';

const { store, maxCrashes, publishes } = JSON.parse(process.env.SETTINGS);

class Images {
  resize() {
    process.kill(process.pid, 'SIGKILL');
  }
}
const descriptor = Object.getOwnPropertyDescriptor(Images.prototype, 'resize');
Reflect.decorate([MessageListener('image.uploaded')], Images.prototype, 'resize', descriptor);
Injectable()(Images);

let onReported;
const reported = new Promise((resolve) => (onReported = resolve));
function onError({ message }, failure) {
  writeSync(1, `${JSON.stringify({ message, failure })}\n`);
  onReported();
}

const imports = [MmmqModule.forRoot({ store, events: { delivery: { maxCrashes } }, onError })];
const root = Reflect.decorate([Module({ imports, providers: [Images] })], class AppModule {});
const app = await NestFactory.createApplicationContext(root, { logger: false });
if (publishes) await app.get(Producer).produce('image.uploaded', 'huge.png', { id: 'first' });
await reported;
await app.close();
