/// <reference lib="esnext.disposable" preserve="true" />

export type { Account, EventBatch, EventsOptions, Period, ThresholdEvent } from "./accounts.js";
export { Client } from "./client.js";
export { type Decision, DeniedError, type Limit } from "./decision.js";
export * from "./errors.js";
export * from "./middleware.js";
export type * from "./options.js";
export type { Reservation, Settled, Settlement } from "./reservation.js";
