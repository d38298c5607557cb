// SPDX-License-Identifier: AGPL-3.0-or-later

/** The address, boot and client credentials with which a machine's Talos API is called. @module */

import type { Secret } from "../lib/base/redact.ts";

/** The client credentials of a cluster: PEM texts. */
export interface TalosCredentials {
  /** The CAs that may have signed the machine's certificate. */
  readonly ca: string;
  readonly crt: string;
  readonly key: Secret;
}

/** A machine's API. */
export interface TalosTarget {
  /** The machine's UUID: one session is kept for each. */
  readonly machineId: string;
  /** Its address inside the tunnel. */
  readonly address: string;
  /** The WireGuard key of the current boot, base64. A session is never reused after a reboot. */
  readonly boot: string;
  /** The credentials of its cluster, if it has one. A machine in maintenance mode needs none. */
  readonly credentials?: TalosCredentials;
}

declare const cleared: unique symbol;

/** The subject of a destructive call. Only `controllers/safety/guards/guards.ts` makes one. */
export type Cleared<T> = T & { readonly [cleared]: true };

/** The target of a destructive call. */
export type ClearedTarget = Cleared<TalosTarget>;

/** The port of the machine API; fixed by Talos. */
export const TALOS_API_PORT = 50000;

/**
 * Whether an existing session can be reused for a target: same machine, address and boot, and no
 * credentials of a previous cluster. Renewed or newly added credentials apply to the next
 * connection.
 */
export function canReuseSession(present: TalosTarget, target: TalosTarget): boolean {
  return present.machineId === target.machineId && present.address === target.address &&
    present.boot === target.boot &&
    (present.credentials === undefined ||
      sharesCa(present.credentials.ca, target.credentials?.ca ?? ""));
}

/**
 * Whether two PEM bundles share a CA. Each step of a CA rotation keeps one CA of the step before.
 */
function sharesCa(a: string, b: string): boolean {
  return a === b || a.split(/(?=-----BEGIN )/).some((crt) => b.includes(crt.trim()));
}

/** Whether two targets have the same credentials. */
export function hasSameCredentials(a: TalosTarget, b: TalosTarget): boolean {
  return a.credentials?.ca === b.credentials?.ca && a.credentials?.crt === b.credentials?.crt;
}
