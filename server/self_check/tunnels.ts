// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the faults of the network in the tunnels of all machines. @module */

import { listedNames } from "../../lib/base/words.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { ServerReason } from "../../resources/reasons/server.ts";
import { ROUND_MS, type SelfCheck, type Verdict } from "./rounds.ts";
import { idsOf, listSilentMembers, type Path, readPaths, type SilentMember } from "./silence.ts";

/** Tunnels that fail at one moment are found down within this time. */
const TOGETHER_MS = 2 * 60_000;
/** Fewer machines of one cluster may well have failed by themselves. */
const MIN_MACHINES = 3;

/** Finds joins without a handshake. `listUnanswered` returns their UUIDs. */
export function wireguardCheck(
  state: StateView,
  listUnanswered: () => readonly string[],
  ports: readonly number[],
): SelfCheck {
  const run = (): Verdict => {
    const unanswered = listUnanswered();
    if (unanswered.length === 0) return "passed";
    const paths = new Map(readPaths(state).entries().filter(([, { isOverGrpc }]) => !isOverGrpc));
    const joined = unanswered.filter((id) => paths.get(id)?.isConnected === false);
    if (joined.length === 0) return "passed";
    const working = networksWithTunnels(paths);
    const blocked = new Set(joined.map((id) => paths.get(id)?.network ?? ""));
    const others = idsOf(listSilentMembers(state)).filter((id) => {
      const network = paths.get(id)?.network;
      if (network === undefined || working.has(network)) return false;
      return working.size === 0 || blocked.has(network);
    });
    const who = working.size === 0
      ? "machines reach"
      : `${joined.length === 1 ? "a machine" : "machines"} in ${describeNetworks(blocked)} ${
        joined.length === 1 ? "reaches" : "reach"
      }`;
    return {
      reason: ServerReason.WireGuardUnreachable(who, [...new Set(ports)].join(" or ")),
      machines: [...new Set([...joined, ...others])].sort(),
    };
  };
  return { everyMs: ROUND_MS, rounds: 1, run };
}

/**
 * Finds tunnels that have ended together. Machines whose neighbors are still connected have failed
 * by themselves, as those of one hypervisor do, and auto-repair may replace them.
 */
export function siteCheck(state: StateView): SelfCheck {
  const run = (): Verdict => {
    const silent = listSilentMembers(state);
    if (silent.length < 2) return "passed";
    const paths = readPaths(state);
    const working = networksWithTunnels(paths);
    if (working.size === 0) {
      if (!haveEndedTogether(silent)) return "passed";
      return { reason: ServerReason.SiteUnreachable("all machines"), machines: idsOf(silent) };
    }
    const lost = [...Map.groupBy(silent, ({ id }) => paths.get(id)?.network ?? "")]
      .filter(([network, all]) =>
        network !== "" && !working.has(network) && haveEndedTogether(all)
      );
    if (lost.length === 0) return "passed";
    const networks = describeNetworks(lost.map(([network]) => network));
    return {
      reason: ServerReason.SiteUnreachable(`all machines in ${networks}`),
      machines: lost.flatMap(([, members]) => idsOf(members)),
    };
  };
  return { everyMs: ROUND_MS, rounds: 1, run };
}

function networksWithTunnels(paths: ReadonlyMap<string, Path>): Set<string> {
  return new Set(paths.values().filter((path) => path.isConnected).map((path) => path.network));
}

function haveEndedTogether(members: readonly SilentMember[]): boolean {
  const unplanned = members.filter(({ isUnplanned }) => isUnplanned);
  const lastMs = unplanned.reduce((ms, { sinceMs }) => Math.max(ms, sinceMs), 0);
  const last = unplanned.filter(({ sinceMs }) => lastMs - sinceMs <= TOGETHER_MS);
  return last.length >= MIN_MACHINES || new Set(last.map(({ cluster }) => cluster)).size > 1;
}

function describeNetworks(networks: Iterable<string>): string {
  return listedNames([...networks].sort());
}
