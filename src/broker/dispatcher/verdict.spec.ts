import { describe, expect, it } from '@jest/globals';
import { batchVerdictsOf, verdictOf, type Verdict, type Verdicts } from './verdict.js';

const NOW_MS = Date.UTC(2026, 10, 30, 12, 0, 0);

function verdict(body: string | Buffer, status = 200): Verdict {
  return verdictOf({ kind: 'answer', status, body: Buffer.from(body) }, NOW_MS);
}

function reasonOf(reason: string): string | undefined {
  const outcome = verdict(JSON.stringify({ acknowledgement: 'NACK', retry: false, reason }));
  return outcome.kind === 'nack' ? outcome.reason : undefined;
}

function retryAfterMs(value: string | undefined, status = 503): number | undefined {
  const outcome = verdictOf({ kind: 'answer', status, body: Buffer.alloc(0), retryAfter: value }, NOW_MS);
  return outcome.kind === 'improper' ? outcome.retryAfterMs : undefined;
}

describe('verdictOf', () => {
  it.each([200, 201, 202, 206, 299])('accepts ACK with status %i', (status) => {
    expect(verdict('{"acknowledgement":"ACK"}', status)).toEqual({ kind: 'ack' });
  });

  it.each([
    ' {\n "acknowledgement" : "ACK" }\r\n',
    '{"acknowledgement":"ACK","topic":"order.created","offset":41}',
    '{"acknowledgement":"ACK","retry":false,"reason":"none"}',
    '{"acknowledgement":"\\u0041CK"}',
    '{"acknow\\u006cedgement":"ACK"}',
    '{"a":{"acknowledgement":"NACK","acknowledgement":1},"acknowledgement":"ACK","b":[{"a":1},{"a":2}]}',
    '{"note":"\\"acknowledgement\\":","acknowledgement":"ACK"}',
    '{"__proto__":{"acknowledgement":"NACK"},"acknowledgement":"ACK"}',
  ])('accepts ACK in any JSON formatting: %s', (body) => {
    expect(verdict(body)).toEqual({ kind: 'ack' });
  });

  it('parses a NACK that allows a resend', () => {
    expect(verdict('{"acknowledgement":"NACK"}')).toEqual({ kind: 'nack', retry: true });
    expect(verdict('{"acknowledgement":"NACK","reason":"busy"}')).toEqual({
      kind: 'nack',
      retry: true,
      reason: 'busy',
    });
  });

  it('parses a NACK with retry: false and its reason', () => {
    expect(verdict('{"acknowledgement":"NACK","retry":false}')).toEqual({ kind: 'nack', retry: false });
    expect(verdict('{"acknowledgement":"NACK","retry":false,"reason":"unknown order"}')).toEqual({
      kind: 'nack',
      retry: false,
      reason: 'unknown order',
    });
  });

  it.each(['true', '"false"', '0', 'null', '""', '[]', '{}', '[false]'])(
    'resends unless retry is the boolean false: %s',
    (retry) => {
      expect(verdict(`{"acknowledgement":"NACK","retry":${retry}}`)).toEqual({ kind: 'nack', retry: true });
    },
  );

  it.each(['1', 'null', 'true', '{"a":1}', '["a"]'])('omits a reason that is not a string: %s', (reason) => {
    expect(verdict(`{"acknowledgement":"NACK","retry":false,"reason":${reason}}`)).toEqual({
      kind: 'nack',
      retry: false,
    });
  });

  it('sanitizes a reason for logging and limits it to 1000 characters', () => {
    expect(reasonOf('a\r\nERROR forged\u001b[31m\u0000\u007f\u0085\u2028\u2029b')).toBe('a  ERROR forged [31m     b');
    expect(reasonOf('한국 é 😀')).toBe('한국 é 😀');
    expect(reasonOf('\ud800x\udc00')).toBe(' x ');
    expect(reasonOf('x'.repeat(1000))).toBe('x'.repeat(1000));
    expect(reasonOf('x'.repeat(1001))).toBe('x'.repeat(1000));
    expect(reasonOf('😀'.repeat(1001))).toBe('😀'.repeat(1000));
  });

  it.each<[string, string | Buffer]>([
    ['empty body', ''],
    ['body is not a JSON object in UTF-8', 'ACK'],
    ['body is not a JSON object in UTF-8', '"ACK"'],
    ['body is not a JSON object in UTF-8', 'null'],
    ['body is not a JSON object in UTF-8', '1'],
    ['body is not a JSON object in UTF-8', '[]'],
    ['body is not a JSON object in UTF-8', '[{"acknowledgement":"ACK"}]'],
    ['body is not a JSON object in UTF-8', '{"acknowledgement":"ACK"'],
    ['body is not a JSON object in UTF-8', '{"acknowledgement":"ACK"}x'],
    ['body is not a JSON object in UTF-8', "{'acknowledgement':'ACK'}"],
    ['body is not a JSON object in UTF-8', '\ufeff{"acknowledgement":"ACK"}'],
    ['body is not a JSON object in UTF-8', Buffer.from('{"acknowledgement":"ACK","note":"\xff"}', 'latin1')],
    ['body is not a JSON object in UTF-8', Buffer.from('{"acknowledgement":"ACK"}', 'utf16le')],
    ['body is not a JSON object in UTF-8', '['.repeat(65_536)],
    ['body has "acknowledgement" or "retry" twice', '{"acknowledgement":"NACK","acknowledgement":"ACK"}'],
    ['body has "acknowledgement" or "retry" twice', '{"acknowledgement":"ACK","acknowledgement":"ACK"}'],
    ['body has "acknowledgement" or "retry" twice', '{"acknowledgement":"NACK","\\u0061cknowledgement":"ACK"}'],
    ['body has "acknowledgement" or "retry" twice', '{"acknowledgement":"NACK","retry":true,"retry":false}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"acknowledgement":"ack"}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"acknowledgement":"ACK "}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"acknowledgement":"Nack"}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"acknowledgement":true}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"acknowledgement":["ACK"]}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"Acknowledgement":"ACK"}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"__proto__":{"acknowledgement":"ACK"}}'],
    ['body has no "acknowledgement" of "ACK" or "NACK"', '{"answer":{"acknowledgement":"ACK"}}'],
  ])('reports an invalid response (%s): %s', (problem, body) => {
    expect(verdict(body)).toEqual({ kind: 'improper', reason: `status 200, ${problem}` });
  });

  it.each([101, 199, 300, 301, 304, 400, 404, 409, 429, 500, 503])(
    'treats status %i as invalid, regardless of the body',
    (status) => {
      expect(verdict('{"acknowledgement":"ACK"}', status)).toEqual({ kind: 'improper', reason: `status ${status}` });
      expect(verdict('{"acknowledgement":"NACK","retry":false}', status)).toEqual({
        kind: 'improper',
        reason: `status ${status}`,
      });
    },
  );

  it('takes the cause of a failure, and not the words of its reason', () => {
    const [reason, cause] = ['broker is stopping', { kind: 'other' }] as const;
    expect(verdictOf({ kind: 'failure', reason, failureCause: cause })).toEqual({ kind: 'improper', reason, cause });
  });

  it("derives the cause of a failure that an application's own client reports without one", () => {
    expect(verdictOf({ kind: 'failure', reason: 'connection refused (ECONNREFUSED)' })).toEqual({
      kind: 'improper',
      reason: 'connection refused (ECONNREFUSED)',
      cause: { kind: 'unreachable' },
    });
  });

  it.each([
    ['broker is stopping', 'stopping'],
    ['broker is stopping its consumers', 'other'],
    ['the application is shutting down', 'other'],
    ['cannot store the event for the handler: EIO', 'other'],
    ['Error: HOST_NOT_ALLOWED for billing', 'blocked'],
    ['TLS connection failed (CERT_HAS_EXPIRED)', 'unreachable'],
    ['rejected (UNABLE_TO_PARSE)', 'other'],
  ])('reads the reason "%s" of such a client as 0.7.0 did', (reason, kind) => {
    expect(verdictOf({ kind: 'failure', reason }).cause).toEqual({ kind });
  });

  it.each([new Error('refused'), 'refused', { kind: 'circuit' }])("ignores that client's own cause %p", (cause) => {
    expect(verdictOf({ kind: 'failure', reason: 'down (ECONNREFUSED)', cause }).cause).toEqual({ kind: 'unreachable' });
  });

  it.each([
    ['0', 0],
    ['1', 1000],
    ['007', 7000],
    ['120', 120_000],
    ['9007199254740', 9_007_199_254_740_000],
    ['Mon, 30 Nov 2026 12:00:01 GMT', 1000],
    ['Tue, 01 Dec 2026 12:00:00 GMT', 86_400_000],
    ['Monday, 30-Nov-26 12:00:01 GMT', 1000],
    ['Mon Nov 30 12:00:01 2026', 1000],
  ])('reads Retry-After %j', (value, ms) => {
    expect(retryAfterMs(value)).toBe(ms);
    expect(retryAfterMs(value, 301)).toBe(ms);
  });

  it.each([
    undefined,
    '',
    ' ',
    '-1',
    '+1',
    '1.5',
    '1e3',
    '0x10',
    '1, 2',
    '1s',
    'soon',
    'Invalid Date',
    'NaN',
    'Infinity',
    '9007199254741',
    '9'.repeat(400),
    '٣',
    '2030-01',
    '2030-01-01T00:00:00Z',
    'Mon, 30 Nov 2026 12:00:00 GMT',
    'Sun, 29 Nov 2026 12:00:00 GMT',
    'Sun, 01 Dec 2026 12:00:00 GMT',
    'Tue, 1 Dec 2026 12:00:00 GMT',
    'Tue, 01 Dec 2026 12:00:00 UTC',
    'Tue, 01 Dec 2026 25:00:00 GMT',
    'Wed, 31 Feb 2027 12:00:00 GMT',
    'Tue, 01 Dec 275761 12:00:00 GMT',
  ])('ignores Retry-After %j', (value) => {
    expect(retryAfterMs(value)).toBeUndefined();
  });

  it('ignores Retry-After on a 2xx response', () => {
    expect(retryAfterMs('120', 200)).toBeUndefined();
  });
});

const ACK = '{"acknowledgement":"ACK"}';
const NACK = '{"acknowledgement":"NACK"}';

function verdicts(body: string | Buffer, count: number, status = 200): Verdicts {
  return batchVerdictsOf({ kind: 'answer', status, body: Buffer.from(body) }, count, NOW_MS);
}

const invalid = (reason: string): object => ({
  acks: 0,
  other: { kind: 'improper', reason: `status 200, ${reason}` },
});

describe('batchVerdictsOf', () => {
  it.each([
    [`[${ACK}]`, 1, 1],
    [`[${ACK},${ACK},${ACK}]`, 3, 3],
    [`[${ACK},${ACK}]`, 3, 2],
    [` [\n${ACK} ,\t{ "offset": 3, "acknowledgement" : "ACK" }, {"acknowledgement":"\\u0041CK"} ]\r\n`, 3, 3],
    [`[${ACK},{"acknowledgement":"ACK","retry":false,"reason":"none"}]`, 2, 2],
  ])('counts the ACKs, also in a short array: %s for %i messages', (body, count, acks) => {
    expect(verdicts(body, count)).toEqual({ acks });
    expect(verdicts(body, count, 202)).toEqual({ acks });
  });

  it('stops at the first NACK and returns its bytes', () => {
    expect(verdicts(`[${NACK}]`, 3)).toEqual({
      acks: 0,
      other: { kind: 'nack', retry: true },
      answer: { status: 200, body: Buffer.from(NACK) },
    });
    const finalNack = '{"acknowledgement":"NACK", "retry":false,"reason":"unknown\\norder"}';
    expect(verdicts(`[${ACK},${ACK},  ${finalNack} ,${ACK}]`, 5, 207)).toEqual({
      acks: 2,
      other: { kind: 'nack', retry: false, reason: 'unknown order' },
      answer: { status: 207, body: Buffer.from(finalNack) },
    });
  });

  it('ignores the elements after the first that is not an ACK', () => {
    for (const trailing of [ACK, NACK, 'null', '"ACK"', '[[]]', '{"acknowledgement":"ACK","acknowledgement":"NACK"}']) {
      expect(verdicts(`[${ACK},${NACK},${trailing}]`, 3)).toMatchObject({ acks: 1, other: { kind: 'nack' } });
      expect(verdicts(`[${ACK},1,${trailing}]`, 3)).toMatchObject({ acks: 1, other: { kind: 'improper' } });
    }
  });

  it.each([
    ['null', 'is not a JSON object in UTF-8'],
    ['[]', 'is not a JSON object in UTF-8'],
    ['"ACK"', 'is not a JSON object in UTF-8'],
    ['{}', 'has no "acknowledgement" of "ACK" or "NACK"'],
    ['{"acknowledgement":"ack"}', 'has no "acknowledgement" of "ACK" or "NACK"'],
    ['{"acknowledgement":"ACK","acknowledgement":"ACK"}', 'has "acknowledgement" or "retry" twice'],
  ])('counts the ACKs before an invalid element and reports the rest as invalid: %s', (element, problem) => {
    const other = { kind: 'improper', reason: `status 200, verdict ${problem}` };
    expect(verdicts(`[${element}]`, 2)).toEqual({ acks: 0, other });
    expect(verdicts(`[${ACK},${ACK},${element}]`, 3)).toEqual({ acks: 2, other });
  });

  it.each<[string, string | Buffer]>([
    ['body is not a JSON array in UTF-8', ''],
    ['body is not a JSON array in UTF-8', ACK],
    ['body is not a JSON array in UTF-8', '"ACK"'],
    ['body is not a JSON array in UTF-8', `[${ACK}`],
    ['body is not a JSON array in UTF-8', `[${ACK},]`],
    ['body is not a JSON array in UTF-8', `[${ACK}]x`],
    ['body is not a JSON array in UTF-8', `[${ACK} ${ACK}]`],
    ['body is not a JSON array in UTF-8', `${ACK}\n${ACK}`],
    ['body is not a JSON array in UTF-8', `\ufeff[${ACK}]`],
    ['body is not a JSON array in UTF-8', Buffer.from(`[${ACK},"\xff"]`, 'latin1')],
    ['body is not a JSON array in UTF-8', '['.repeat(65_536)],
    ['no verdict in the array', '[]'],
    ['no verdict in the array', ' [ ] '],
    ['3 verdicts for 2 messages', `[${ACK},${ACK},${ACK}]`],
    ['3 verdicts for 2 messages', `[${NACK},1,2]`],
  ])('treats the whole response as invalid (%s): %s', (problem, body) => {
    expect(verdicts(body, 2)).toEqual(invalid(problem));
  });

  it('treats a non-2xx status or a missing response as invalid', () => {
    for (const status of [199, 300, 404, 413, 500]) {
      expect(verdicts(`[${ACK}]`, 1, status)).toEqual({
        acks: 0,
        other: { kind: 'improper', reason: `status ${status}` },
      });
    }
    const busy = batchVerdictsOf(
      { kind: 'answer', status: 503, body: Buffer.from(`[${ACK}]`), retryAfter: '7' },
      1,
      NOW_MS,
    );
    expect(busy).toEqual({ acks: 0, other: { kind: 'improper', reason: 'status 503', retryAfterMs: 7000 } });
    const failure = batchVerdictsOf({ kind: 'failure', reason: 'connection refused (ECONNREFUSED)' }, 1, NOW_MS);
    expect(failure).toEqual({
      acks: 0,
      other: { kind: 'improper', reason: 'connection refused (ECONNREFUSED)', cause: { kind: 'unreachable' } },
    });
  });
});
