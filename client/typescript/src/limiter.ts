import type { Decision } from "./decision.js";
import type { CheckOptions, Descriptors, ReportOptions, ReserveOptions } from "./options.js";
import type { Reservation } from "./reservation.js";
import type { Reset, ResetOptions } from "./reset.js";

/** The calls that charge. Depend on this instead of `Client`, so that your tests can pass a `FakeLimiter`. */
export interface Limiter {
  check(descriptors: Descriptors, options?: CheckOptions): Promise<Decision>;
  reserve(descriptors: Descriptors, options?: ReserveOptions): Promise<ReservationLike>;
  report(descriptors: Descriptors, options?: ReportOptions): Promise<Decision>;
}

/** For code that also resets, as `Limiter & Resetter`. */
export interface Resetter {
  reset(descriptors: Descriptors, options: ResetOptions): Promise<Reset>;
}

/** The public members of a `Reservation`, which a mock of your own can implement. */
export type ReservationLike = Pick<Reservation, keyof Reservation>;
