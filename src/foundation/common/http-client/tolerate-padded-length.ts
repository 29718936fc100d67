import type { Dispatcher } from 'undici';

type Controller = Dispatcher.DispatchController;
type ResponseHeaders = Record<string, string | string[] | undefined>;

/**
 * An interceptor that accepts white space after the value of Content-Length, as RFC 9110 (5.5) requires. Small servers
 * write it, to fill in the number later. undici 8 takes it for digits, and then fails a complete response.
 */
export function toleratePaddedLength(dispatch: Dispatcher['dispatch']): Dispatcher['dispatch'] {
  return (options, handler) => dispatch(options, new LengthCheck(handler));
}

/** Counts the body, and overrules undici's length error if the count is right. */
class LengthCheck implements Dispatcher.DispatchHandler {
  private missingBytes = NaN;

  constructor(private readonly next: Dispatcher.DispatchHandler) {}

  onRequestStart(controller: Controller, context: unknown): void {
    this.next.onRequestStart?.(controller, context);
  }

  onResponseStart(controller: Controller, status: number, headers: ResponseHeaders, statusText?: string): void {
    this.missingBytes = status < 200 ? NaN : Number(headers['content-length']);
    this.next.onResponseStart?.(controller, status, headers, statusText);
  }

  onResponseData(controller: Controller, chunk: Buffer): void {
    this.missingBytes -= chunk.length;
    this.next.onResponseData?.(controller, chunk);
  }

  onResponseEnd(controller: Controller, trailers: ResponseHeaders): void {
    this.next.onResponseEnd?.(controller, trailers);
  }

  onResponseError(controller: Controller, error: NodeJS.ErrnoException): void {
    if (this.missingBytes === 0 && error.code === 'UND_ERR_RES_CONTENT_LENGTH_MISMATCH')
      this.onResponseEnd(controller, {});
    else this.next.onResponseError?.(controller, error);
  }
}
