// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a machine boots while the server, the time servers and discovery are unreachable.
 * The verdict of a cluster and the warning of a plan both come from this check.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { MachineVolume } from "../../../proto/gen/batuta/risk_pb.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { CONTROL_PLANE_HOST } from "../../../talos/config/generate/worker_endpoint.ts";
import { type BootFacts, hostOf } from "./boot_facts.ts";

/** What is known about one machine. */
export interface MachineBoot {
  readonly running: BootFacts;
  /** The stored addresses of the cluster's control planes, sorted. */
  readonly controlPlanes?: readonly string[] | undefined;
  /** The volumes as the machine has reported them. */
  readonly volumes?: readonly MachineVolume[] | undefined;
}

/**
 * The reasons why a machine does not boot, or starts no new pod; none if it does.
 *
 * @param serverUrls The URLs of the server's own registry mirror.
 */
export function findDependencies(machine: MachineBoot, serverUrls: readonly string[]): Reason[] {
  return [
    ...checkEndpoint(machine),
    ...machine.running.waitsForTime ? [IndependenceReason.BootWaitsForTime()] : [],
    ...checkDisks(machine),
    ...checkMirrors(machine.running, serverUrls),
  ];
}

function checkEndpoint({ running, controlPlanes = [] }: MachineBoot): Reason[] {
  const { endpointHost: host, endpointAddresses, hasKubePrism, isControlPlane } = running;
  const listed = endpointAddresses.filter((address) => address !== SERVER_TUNNEL_ADDRESS);
  const isOnlyServer = listed.length === 0 && (endpointAddresses.length > 0 ||
    host === SERVER_TUNNEL_ADDRESS || host === CONTROL_PLANE_HOST);
  if (isOnlyServer) {
    if (!hasKubePrism) return [IndependenceReason.KubePrismOff()];
    // A control plane's KubePrism also has the API server on localhost.
    return isControlPlane ? [] : [IndependenceReason.WorkersDependOnServer()];
  }
  if (host !== CONTROL_PLANE_HOST || controlPlanes.length === 0) return [];
  const [old, current] = [listed.join(", "), controlPlanes.join(", ")];
  return old === current ? [] : [IndependenceReason.ControlPlaneListOutdated(old, current)];
}

/** The addresses that a worker has for control planes, and that none of them has. */
export function findStaleAddresses({ running, controlPlanes = [] }: MachineBoot): string[] {
  if (running.endpointHost !== CONTROL_PLANE_HOST) return [];
  return running.endpointAddresses.filter((address) =>
    address !== SERVER_TUNNEL_ADDRESS && !controlPlanes.includes(address)
  );
}

function checkDisks({ running, volumes }: MachineBoot): Reason[] {
  const [locked, pending]: [string[], string[]] = [[], []];
  for (const [id, slots] of running.otherKeySlots) {
    const stored = volumes?.find((volume) => volume.id === id)?.storedKeys;
    if (slots.length === 0) locked.push(id);
    else if (stored?.some(({ slot }) => slots.includes(slot)) === false) pending.push(id);
  }
  return [
    ...locked.length > 0 ? [IndependenceReason.DiskNeedsServer(listedNames(locked.sort()))] : [],
    ...pending.length > 0 ? [IndependenceReason.DiskKeyNotStored(listedNames(pending.sort()))] : [],
  ];
}

function checkMirrors({ onlyMirrors }: BootFacts, serverUrls: readonly string[]): Reason[] {
  const origins = serverUrls.flatMap((url) => URL.parse(url)?.origin ?? []);
  const isServer = (url: string): boolean =>
    hostOf(url) === SERVER_TUNNEL_ADDRESS || origins.includes(URL.parse(url)?.origin ?? "");
  const registries = [...onlyMirrors].filter(([, urls]) => urls.length > 0 && urls.every(isServer))
    .map(([registry]) => registry === "*" ? "every registry" : registry);
  return registries.length > 0
    ? [IndependenceReason.ImagesNeedServer(listedNames(registries))]
    : [];
}
