import { expect, it } from '@jest/globals';
import { HttpModule, HttpService } from '@nestjs/axios';
import { ModuleRef } from '@nestjs/core';
import { Test } from '@nestjs/testing';
import { HttpServiceConsumerClient } from './http-service.consumer-client.js';

// It has a file of its own, because an earlier application that provides the client would leave the token on the class.
it('gets its HttpService from ModuleRef.create, in an application that does not provide the client', async () => {
  const providers = [
    { provide: 'CLIENT', inject: [ModuleRef], useFactory: (ref: ModuleRef) => ref.create(HttpServiceConsumerClient) },
  ];
  const app = await Test.createTestingModule({ imports: [HttpModule], providers }).compile();
  expect(app.get('CLIENT').http).toBe(app.get(HttpService));
  await app.close();
});
