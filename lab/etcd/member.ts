// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The etcd service of a control plane: waits for a bootstrap, joins, runs, leaves.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { asText, asTree } from "../../adapters/kubernetes/objects.ts";
import { type Boot, clusterIdOf, isControlPlane } from "../boot/boot.ts";
import { crashLoop, startedMessage } from "../boot/crash_loop.ts";
import type { EtcdApplicant } from "./cluster.ts";
import { DEFAULT_QUOTA_BYTES } from "./databases.ts";
import { sectionOf } from "../kubernetes/components.ts";
import { flagError } from "../kubernetes/flags.ts";
import { startOutput } from "../logs/process_output.ts";
import { countCall } from "../machine_core.ts";
import { admits } from "../network/firewall.ts";
import { publishEtcdMember } from "../network/network.ts";
import { setService } from "../boot/status.ts";
import { msToNextTick, pause, REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { pullMissing } from "../images/workload_images.ts";
import { defaultEtcdVersion, hasEtcdControllers } from "../versions.ts";
import { isWaitingForEtcd, setMembership } from "./membership.ts";
import { etcdImageOf } from "./service_spec.ts";
import type { ClusterWorld } from "../world.ts";

/** Attempts to join that etcd refused because it has a learner are counted under this name. */
export const REFUSED_JOIN = "refused etcd join";

const REMOVED = "the member has been permanently removed";
const NO_QUORUM = "Health check failed: context deadline exceeded";

/** Runs etcd on Talos 1.14 and earlier, where applying a configuration never restarts it. */
export async function runEtcd(boot: Boot, cluster: ClusterWorld): Promise<void> {
  setService(boot, "etcd", "Preparing", "Running pre state");
  const image = etcdImageOf(boot);
  while (boot.core.pullsImages && !await pullMissing(boot, image)) {
    await pause(boot, scaled(boot, REAL_MS.firstBackOff));
  }
  const id = await becomeMember(boot, cluster);
  if (id !== undefined) await runEtcdProcess(boot, cluster, id, () => false);
}

/**
 * Waits until etcd is bootstrapped, on this machine or on another control plane, and joins it. Returns
 * the member ID, or `undefined` if the machine was told to leave first.
 */
export async function becomeMember(boot: Boot, cluster: ClusterWorld): Promise<bigint | undefined> {
  const { core, signal } = boot;
  const { etcd } = cluster;
  const isDecided = (): boolean =>
    core.disk.etcdMemberId !== undefined || boot.etcdPhase === "left";
  while (!isDecided()) {
    await cluster.changed.until(
      () => isDecided() || etcd.isBootstrapped() && etcd.hasQuorum(),
      signal,
    );
    await pause(boot, core.pace.serviceMs);
    try {
      if (!isDecided()) core.disk.etcdMemberId = etcd.join(applicantOf(boot)).id;
    } catch (error) {
      if (codeOf(error) === "failedPrecondition") countCall(core, REFUSED_JOIN);
      boot.kernelLog.write("warn", `[talos] error adding member: ${formatError(error)}`);
    }
  }
  return core.disk.etcdMemberId;
}

/** Runs a member with the settings of this moment, until it leaves or Talos has stopped it. */
export async function runEtcdProcess(
  boot: Boot,
  cluster: ClusterWorld,
  id: bigint,
  isStopped: () => boolean,
): Promise<void> {
  const { core } = boot;
  const { etcd } = cluster;
  const version = etcdVersionOf(boot);
  const extraArgs = asTree(sectionOf(boot, "etcd").extraArgs);
  const flags = Object.entries(extraArgs).flatMap(([name, values]) =>
    [values].flat().map((value) => `${name}=${value}`)
  );
  const error = flagError("etcd", version, flags) ?? etcd.versionError(id, version);
  if (error !== undefined) {
    etcd.stop(id);
    return await crashLoop(boot, "etcd", error, isStopped);
  }
  while (isFirewalled(boot, cluster)) {
    setService(boot, "etcd", "Running", NO_QUORUM, { health: "unhealthy" });
    if (await waitUpTo(boot, scaled(boot, REAL_MS.firstBackOff), isStopped)) return;
  }
  const quotaBytes = Number(extraArgs["quota-backend-bytes"]) || DEFAULT_QUOTA_BYTES;
  cluster.databases.start(id, core.hardware.uuid, quotaBytes < 0 ? Infinity : quotaBytes);
  await cluster.realDatabases?.start(id, core.hardware.uuid, quotaBytes);
  if (isStopped()) return;
  etcd.listenAt(id, applicantOf(boot));
  if (!etcd.start(id, version)) return setService(boot, "etcd", "Failed", REMOVED);
  try {
    await superviseMember(boot, cluster, id);
    publishEtcdMember(boot, undefined);
    if (core.disk.etcdMemberId === undefined) {
      setService(boot, "etcd", "Finished", "Service finished successfully");
    } else if (!isStopped()) setService(boot, "etcd", "Failed", REMOVED);
  } finally {
    etcd.stop(id);
  }
}

/** A starting member needs a new connection to or from a running one. Open connections stay. */
function isFirewalled({ core, config }: Boot, { etcd, machines }: ClusterWorld): boolean {
  const own = core.hardware.address;
  const running = etcd.members().filter(({ id }) => etcd.isRunning(id)).map(({ peerUrl }) =>
    peerUrl
  );
  const others = [...machines].filter(({ address }) =>
    address !== own && running.includes(`https://${address}:2380`)
  );
  return others.length > 0 &&
    others.every((other) =>
      !other.admits(own, 2380) && !admits(config?.documents ?? [], other.address, 2380)
    );
}

/** Promotes the member, checks its health and migrates its storage, for as long as it runs. */
async function superviseMember(boot: Boot, cluster: ClusterWorld, id: bigint): Promise<void> {
  const { etcd, changed } = cluster;
  const startedMs = boot.core.clock.nowMs();
  const hasStopped = (): boolean => !etcd.isRunning(id);
  const isBlocked = (): boolean => cluster.databases.blocked(id) !== undefined;
  const stopsWithin = (ms: number) => waitUpTo(boot, ms, hasStopped, [changed]);
  const output = startOutput("etcd", etcdVersionOf(boot), startedMs);
  setService(boot, "etcd", "Running", startedMessage("etcd"), { health: "unknown", output });
  if (await stopsWithin(scaled(boot, REAL_MS.etcdFirstHealthCheck))) return;
  while (!hasStopped()) {
    const isHealthy = etcd.hasQuorum();
    if (isHealthy && etcd.status(id).isLearner) {
      etcd.promote(id);
      setMembership(boot, "member");
    }
    if (isHealthy) etcd.migrateStorage(id);
    // Talos publishes the member ID only while the member is healthy.
    publishEtcdMember(boot, isHealthy ? id : undefined);
    if (isHealthy) setService(boot, "etcd", "Running", "Health check successful");
    else setService(boot, "etcd", "Running", NO_QUORUM, { health: "unhealthy" });
    await changed.until(
      () =>
        hasStopped() || etcd.hasQuorum() !== isHealthy ||
        isHealthy && (etcd.mustMigrate(id) || isBlocked()),
      boot.signal,
    );
    if (isHealthy && isBlocked()) {
      const isOver = (): boolean => hasStopped() || !isBlocked();
      if (await waitUpTo(boot, scaled(boot, REAL_MS.etcdHealthTimeout), isOver, [changed])) {
        continue;
      }
      setService(boot, "etcd", "Running", NO_QUORUM, { health: "unhealthy" });
      await changed.until(isOver, boot.signal);
      continue;
    }
    if (!isHealthy) continue;
    const period = etcd.hasQuorum() ? REAL_MS.etcdVersionPeriod : REAL_MS.etcdHealthPeriod;
    await stopsWithin(msToNextTick(boot, period, startedMs));
  }
}

/** The version of the configured etcd image, or else the default of this Talos version. */
function etcdVersionOf(boot: Boot): string {
  const image = asText(sectionOf(boot, "etcd").image);
  return /:v?(3\.\d+\.\d+)/.exec(image)?.[1] ?? defaultEtcdVersion(boot.version);
}

/** The name and URLs with which a machine joins etcd. */
function applicantOf({ core, hostname }: Boot): EtcdApplicant {
  const { address, uuid } = core.hardware;
  return {
    machineId: uuid,
    hostname,
    peerUrl: `https://${address}:2380`,
    clientUrl: `https://${address}:2379`,
  };
}

/**
 * Checks that a machine accepts a bootstrap.
 *
 * @throws CodedError `failedPrecondition`, `invalidArgument`, or `alreadyExists` if etcd has data.
 */
export function checkBootstrap(boot: Boot): void {
  const { core } = boot;
  const facts = boot.config?.isComplete === true ? boot.config.facts : undefined;
  if (facts === undefined) {
    throw new CodedError("failedPrecondition", "machine is not configured");
  }
  if (facts.machineType === "worker") {
    throw new CodedError(
      "invalidArgument",
      "bootstrap can only be performed on a control plane node",
    );
  }
  if (!boot.isTimeSynced) throw new CodedError("failedPrecondition", "time is not in sync yet");
  if (facts.etcdCa === undefined) {
    throw new CodedError("invalidArgument", "etcd CA is missing from the configuration");
  }
  if (core.disk.etcdMemberId !== undefined) {
    throw new CodedError("alreadyExists", "etcd data directory is not empty");
  }
  if (boot.etcdPhase === "left") {
    throw new CodedError(
      "failedPrecondition",
      "etcd member left the cluster, the machine should be rebooted to join the cluster back",
    );
  }
  if (!isWaitingForEtcd(boot)) {
    throw new CodedError("failedPrecondition", "etcd service is not ready to be bootstrapped");
  }
}

/** Bootstraps a new etcd cluster on this machine. Throws like {@linkcode checkBootstrap}. */
export function bootstrapEtcd(boot: Boot): void {
  checkBootstrap(boot);
  const { core } = boot;
  const cluster = core.world.cluster(clusterIdOf(boot) ?? "");
  core.disk.etcdMemberId = cluster.etcd.bootstrap(applicantOf(boot)).id;
  setMembership(boot, "member");
  // Talos answers before it starts the service.
  cluster.etcd.stop(core.disk.etcdMemberId);
}

/** Returns the machine's cluster and etcd member ID. Throws unless the member is running. */
export function ownEtcd(boot: Boot): { readonly cluster: ClusterWorld; readonly id: bigint } {
  const clusterId = clusterIdOf(boot);
  if (clusterId === undefined || !isControlPlane(boot)) {
    throw new CodedError("failedPrecondition", "this call is for control plane nodes");
  }
  const cluster = boot.core.world.cluster(clusterId);
  const id = boot.core.disk.etcdMemberId;
  if (id === undefined || !cluster.etcd.isRunning(id)) {
    throw new CodedError("unavailable", "etcd is not running on this node");
  }
  return { cluster, id };
}

/** Removes this machine's etcd member and deletes its data. */
export function leaveEtcd(boot: Boot): void {
  if (hasEtcdControllers(boot.version) && boot.core.disk.etcdMemberId === undefined) {
    return setMembership(boot, "left");
  }
  const { cluster, id } = ownEtcd(boot);
  cluster.etcd.forfeit(id);
  delete boot.core.disk.etcdMemberId;
  try {
    cluster.etcd.remove(id);
  } catch (error) {
    boot.core.disk.etcdMemberId = id;
    throw error;
  }
  setMembership(boot, "left");
}
