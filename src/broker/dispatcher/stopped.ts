/** Unwinds a worker on shutdown. Never escapes the worker. */
export class Stopped extends Error {}

/** Unwinds a worker whose claim has ended. */
export class ClaimEnded extends Stopped {}

/** Unwinds a worker's current step, because a directive or a trim has made it obsolete. Never escapes the worker. */
export class Superseded extends Error {}
