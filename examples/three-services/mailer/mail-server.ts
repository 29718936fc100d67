import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { Injectable, type OnModuleInit } from '@nestjs/common';
import { mailerSettings } from './mailer.settings.js';

export interface Mail {
  /** Identical for all mails that are sent for the same message. */
  readonly messageId: string;
  readonly to: string;
  readonly text: string;
}

/** A fake mail server that appends each mail to a file. It fails while its directory is moved away. */
@Injectable()
export class MailServer implements OnModuleInit {
  async onModuleInit(): Promise<void> {
    await mkdir(mailerSettings.mailServerDir, { recursive: true });
  }

  async send(mail: Mail): Promise<void> {
    await appendFile(join(mailerSettings.mailServerDir, 'mails.ndjson'), `${JSON.stringify(mail)}\n`);
  }
}
