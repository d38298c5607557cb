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
import { answersAt, type ApiServer, targetsOf } from "./api_servers.ts";
import { faultTolerance } from "../etcd/quorum.ts";

/** What is known about one machine. */
export interface MachineBoot {
  readonly running: BootFacts;
  /** The stored addresses of the cluster's control planes, sorted. */
  readonly controlPlanes?: readonly string[] | undefined;
  /** The control planes that stay in the cluster. */
  readonly apiServers: readonly ApiServer[];
  /** The volumes as the machine has reported them. */
  readonly volumes?: readonly MachineVolume[] | undefined;
}

/**
 * The reasons why a machine does not boot, or starts no new pod; none if it is proven to.
 * {@linkcode isUnverified} selects those that leave the answer open.
 *
 * @param serverUrls The URLs of the server's own registry mirror.
 */
export function findDependencies(machine: MachineBoot, serverUrls: readonly string[]): Reason[] {
  return [
    ...checkBootEndpoint(machine),
    ...machine.running.waitsForTime ? [IndependenceReason.BootWaitsForTime()] : [],
    ...checkDisks(machine),
    ...checkMirrors(machine.running, serverUrls),
  ];
}

/** Whether a reason makes the verdict "unknown" instead of "no". */
export function isUnverified({ code }: Pick<Reason, "code">): boolean {
  const { EndpointNotVerified, RunningConfigUnknown } = IndependenceReason;
  return code === EndpointNotVerified.code || code === RunningConfigUnknown.code;
}

/** The reasons that concern the machine's way to the Kubernetes API. */
export function checkBootEndpoint(machine: MachineBoot): Reason[] {
  const { running, controlPlanes = [] } = machine;
  const { endpointHost: host, endpointAddresses, hasKubePrism, isControlPlane } = running;
  // A control plane's KubePrism also has the API server on localhost.
  if (isControlPlane && hasKubePrism) return [];
  const listed = endpointAddresses.filter((address) => address !== SERVER_TUNNEL_ADDRESS);
  const isOnlyServer = listed.length === 0 && (endpointAddresses.length > 0 ||
    host === SERVER_TUNNEL_ADDRESS || host === CONTROL_PLANE_HOST);
  if (isOnlyServer) {
    const { KubePrismOff, WorkersDependOnServer } = IndependenceReason;
    return [hasKubePrism ? WorkersDependOnServer() : KubePrismOff()];
  }
  const [old, current] = [listed.join(", "), controlPlanes.join(", ")];
  const isOutdated = host === CONTROL_PLANE_HOST && current !== "" && old !== current;
  return isOutdated
    ? [IndependenceReason.ControlPlaneListOutdated(old, current)]
    : checkRedundancy(machine);
}

/** The endpoint must lead to an API server after the loss of any control plane that etcd can spare. */
function checkRedundancy({ running, apiServers }: MachineBoot): Reason[] {
  const { EndpointIsOneControlPlane, EndpointLacksControlPlanes, EndpointNotVerified } =
    IndependenceReason;
  const { endpointHost: host, endpointPort } = running;
  const targets = targetsOf(running);
  const serves = (server: ApiServer, target: string): boolean =>
    answersAt(server, target) && (server.port ?? endpointPort) === endpointPort;
  const reached = apiServers.filter((server) =>
    server.state !== "unconfigured" && targets.some((target) => serves(server, target))
  );
  const needed = faultTolerance(apiServers.length) > 0 ? 2 : 1;
  if (reached.length >= needed) {
    return reached.some(({ state }) => state === "connected")
      ? []
      : [EndpointNotVerified(host, "none of its control planes is connected")];
  }
  if (targets.some((target) => !apiServers.some((server) => serves(server, target)))) {
    const why = `with port ${endpointPort}, it is neither the address nor the VIP of an API server`;
    return [EndpointNotVerified(host, why)];
  }
  const [only] = reached;
  return only !== undefined && host !== CONTROL_PLANE_HOST
    ? [EndpointIsOneControlPlane(host, only.name)]
    : [EndpointLacksControlPlanes(targets.join(", "), reached.length, needed)];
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
