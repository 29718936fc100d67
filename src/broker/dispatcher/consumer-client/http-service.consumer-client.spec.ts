import { expect, it } from '@jest/globals';
import { HttpModule, HttpService } from '@nestjs/axios';
import { Injectable } from '@nestjs/common';
import { ModuleRef } from '@nestjs/core';
import { Test } from '@nestjs/testing';
import { HttpServiceConsumerClient } from './http-service.consumer-client.js';

it('gets its HttpService from ModuleRef.create, in an application that does not provide the client', async () => {
  const providers = [
    { provide: 'CLIENT', inject: [ModuleRef], useFactory: (ref: ModuleRef) => ref.create(HttpServiceConsumerClient) },
  ];
  const app = await Test.createTestingModule({ imports: [HttpModule], providers }).compile();
  expect(await app.get('CLIENT').http).toBe(app.get(HttpService));
  await app.close();
});

it("gives HttpService to a subclass's constructor", async () => {
  @Injectable()
  class OwnClient extends HttpServiceConsumerClient {
    constructor(readonly given: HttpService) {
      super(given);
    }
  }
  const app = await Test.createTestingModule({ imports: [HttpModule], providers: [OwnClient] }).compile();
  expect(app.get(OwnClient).given).toBe(app.get(HttpService));
});

it('fails startup without HttpModule', async () => {
  const app = await Test.createTestingModule({ providers: [HttpServiceConsumerClient] }).compile();
  await expect(app.init()).rejects.toThrow('add HttpModule to imports');
});
