// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Which machine to call, and as whom.
 *
 * @module
 */

import type { Secret } from "../base/redact.ts";

/** The client credentials of a cluster: PEM texts. */
export interface TalosCredentials {
  /** The certificates that the machine's own one must be issued by. */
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
  /** The WireGuard key of its present boot, base64: no session outlives the boot. */
  readonly boot: string;
  /**
   * Those of its cluster; absent for a machine that no cluster has. Whether it takes them is up to
   * the machine: one in maintenance takes anybody who comes through the tunnel.
   */
  readonly credentials?: TalosCredentials;
}

/** The port of the machine API; fixed by Talos. */
export const TALOS_API_PORT = 50000;

/**
 * Whether the session with one target serves another: the same boot of the same machine, and no
 * credentials of a cluster that the machine is not in any more. Credentials that were renewed, or
 * that came with its cluster, are for the next connection.
 */
export function servesTarget(present: TalosTarget, target: TalosTarget): boolean {
  return present.machineId === target.machineId && present.address === target.address &&
    present.boot === target.boot &&
    (present.credentials === undefined ||
      sharesAuthority(present.credentials.ca, target.credentials?.ca ?? ""));
}

/** Each step of a rotation keeps one authority of the step before. */
function sharesAuthority(a: string, b: string): boolean {
  return a === b || a.split(/(?=-----BEGIN )/).some((crt) => b.includes(crt.trim()));
}

/** Whether two targets have the same credentials. */
export function hasSameCredentials(a: TalosTarget, b: TalosTarget): boolean {
  return a.credentials?.ca === b.credentials?.ca && a.credentials?.crt === b.credentials?.crt;
}
