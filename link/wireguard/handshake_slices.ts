// SPDX-License-Identifier: AGPL-3.0-or-later

/** Divides a device's time between queued initiations and data. @module */

/** The length of a time slice for processing queued initiations. */
const SLICE_MS = 2;
/**
 * The slice length while no data flows. The datagrams that arrive in that time fit the socket's
 * buffer.
 */
const QUIET_SLICE_MS = 5;
/**
 * Between slices, concurrent data traffic gets up to this many times the time that initiations
 * took.
 */
const DATA_SHARE = 4;
/** The same factor while the handshake queue is overloaded. */
const OVERLOAD_DATA_SHARE = 19;
/** The share of that time that each data message earns: three times its processing time. */
const MESSAGE_MS = 0.1;

/** The length of the next slice, given the number of data messages since the last one. */
export function sliceMsOf(dataMessages: number): number {
  return dataMessages > 0 ? SLICE_MS : QUIET_SLICE_MS;
}

/** The time that data gets after a slice of `workedMs`. */
export function pauseMsOf(dataMessages: number, workedMs: number, isOverloaded: boolean): number {
  const share = isOverloaded ? OVERLOAD_DATA_SHARE : DATA_SHARE;
  return Math.min(dataMessages * MESSAGE_MS, share * workedMs);
}
