import { jest } from '@jest/globals';

// These packages require Nest, which Jest can only import on the Node 22 of the Wine run. They get the real modules.
for (const name of [
  '@nestjs/common',
  '@nestjs/core',
  '@nestjs/core/errors/exceptions/unknown-dependencies.exception',
  '@nestjs/core/injector/injector',
]) {
  const imported = await import(name);
  jest.doMock(name, () => imported);
}

export const { ClsModule, ClsService, ClsServiceManager } = await import('nestjs-cls');
