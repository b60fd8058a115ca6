/** The base of all errors of this package. */
export class QuorateError extends Error {
  override name = "QuorateError";
  /**
   * The stable name that a node gave for the error, such as `"forbidden"`. For an `UnavailableError` it holds for
   * all attempts of the call. Nodes before 0.5 send none, and newer ones may send codes that you do not know.
   */
  code?: string | undefined;
}

/** An argument is not valid. Nothing was sent. */
export class InvalidArgumentError extends QuorateError {
  override name = "InvalidArgumentError";
}

/** A node refused the request, and so would every other node: 400 for an invalid field, 401 or 403 for a token. */
export class RefusedError extends QuorateError {
  override name = "RefusedError";
  readonly status: number;
  constructor(status: number, reason: string, code?: string) {
    super(`the node refused the request with status ${status}: ${reason}`);
    this.status = status;
    this.code = code;
  }
}

/** The cursor is too old, from before a restore, or from another namespace. Continue after `oldest`. */
export class MissedEventsError extends RefusedError {
  override name = "MissedEventsError";
  constructor(
    readonly oldest: string,
    code?: string,
  ) {
    super(410, `events may be missing; read the accounts to catch up, and continue after ${oldest}`, code);
  }
}

/** No node answered in time. If `mayHaveHappened` is false, nothing was charged. */
export class UnavailableError extends QuorateError {
  override name = "UnavailableError";
  readonly mayHaveHappened: boolean;
  constructor(reason: string, mayHaveHappened: boolean, code?: string) {
    super(`no node decided, and ${effect(mayHaveHappened)}: ${reason}`);
    this.mayHaveHappened = mayHaveHappened;
    this.code = code;
  }
}

/** The call's signal was aborted, or the client was closed. `cause` is the signal's reason. */
export class AbortError extends QuorateError {
  override name = "AbortError";
  readonly mayHaveHappened: boolean;
  /** True if the client was closed, and false if the signal was aborted. */
  readonly clientClosed?: boolean;
  constructor(cause: unknown, mayHaveHappened: boolean, clientClosed = false) {
    super(`the call was cancelled, and ${effect(mayHaveHappened)}: ${String(cause)}`, { cause });
    this.mayHaveHappened = mayHaveHappened;
    this.clientClosed = clientClosed;
  }
}

/** `getToken` or `getTls` has never returned a valid value. Nothing was sent, and `onUnavailable` does not apply. */
export class CredentialsError extends QuorateError {
  override name = "CredentialsError";
}

function effect(mayHaveHappened: boolean): string {
  return `the request ${mayHaveHappened ? "may have taken" : "did not take"} effect`;
}
