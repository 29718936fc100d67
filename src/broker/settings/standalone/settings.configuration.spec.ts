import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { Inject, Injectable } from '@nestjs/common';
import { ConfigModule } from '@nestjs/config';
import { Test } from '@nestjs/testing';
import { InvalidSettingsError, type Settings } from '../index.js';
import { settingsConfiguration } from './index.js';

@Injectable()
class Reader {
  constructor(@Inject(settingsConfiguration.KEY) readonly settings: Settings) {}
}

const environment = process.env;

beforeEach(() => {
  const ours = /^(MMMQ_|SERVER_|PORT$)/;
  process.env = Object.fromEntries(Object.entries(environment).filter(([name]) => !ours.test(name)));
});

afterEach(() => {
  process.env = environment;
});

function testingModule() {
  const imports = [ConfigModule.forRoot({ load: [settingsConfiguration], ignoreEnvFile: true, cache: true })];
  return Test.createTestingModule({ imports, providers: [Reader] }).compile();
}

describe('settingsConfiguration', () => {
  it('provides the loaded settings under its key', async () => {
    process.env['SERVER_PORT'] = '9999';
    const module = await testingModule();
    expect(module.get(Reader).settings.server.port).toBe(9999);
    await module.close();
  });

  it('fails startup on invalid settings', async () => {
    process.env['SERVER_PORT'] = 'http';
    await expect(testingModule()).rejects.toThrow(InvalidSettingsError);
  });
});
