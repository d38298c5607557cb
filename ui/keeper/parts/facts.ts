// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the presence and the facts of a host. @module */

import { formatSize } from "../../../lib/lang/size.ts";
import type { HostFacts, Soul } from "../api/replies.ts";

/** The Keeper connects to an SSH host only during a run, so it is neither online nor offline. */
export function presenceOf({ transport, status }: Soul): string {
  return transport === "ssh" && status !== "revoked" ? transport : status;
}

export function describeSystem(facts: HostFacts | null | undefined): string {
  const { distro, family, version } = facts?.os ?? {};
  return [distro || family, version].filter(Boolean).join(" ");
}

export function describeMemory(facts: HostFacts | null | undefined): string {
  const mebibytes = Number(facts?.memory?.total_mb);
  return mebibytes > 0 ? formatSize(mebibytes * 2 ** 20) : "";
}
