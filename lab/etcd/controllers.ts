// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * etcd on Talos 1.15 and later. The service is listed only once the machine has data, has been
 * bootstrapped or has joined. It is restarted whenever its settings change, whatever the quorum.
 *
 * @module
 */

import { equals } from "@bufbuild/protobuf";
import {
  type ServiceSpecSpec,
  ServiceSpecSpecSchema,
} from "../../proto/gen/talos/resource/etcd_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { setService } from "../boot/status.ts";
import { pause, REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { pullMissing } from "../images/workload_images.ts";
import { countCall } from "../machine_core.ts";
import { afterTimeSync } from "../network/time.ts";
import { untilAny } from "../signal.ts";
import type { ClusterWorld } from "../world.ts";
import { becomeMember, runEtcdProcess } from "./member.ts";
import { setMembership } from "./membership.ts";
import { desiredServiceSpec, publishServiceSpec } from "./service_spec.ts";

/** Restarts of etcd for new settings are counted under this name. */
export const ETCD_RESTART = "etcd restart";

/** Runs etcd until the machine loses power or the member leaves. */
export async function runEtcdControllers(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  await dropInterruptedLearner(boot, cluster);
  if (core.disk.etcdMemberId === undefined) setMembership(boot, "joining");
  if (await becomeMember(boot, cluster) === undefined) return;
  setMembership(boot, isLearner(boot, cluster) ? "learner" : "member");
  await afterTimeSync(boot, "etcd", async () => {
    let spec: ServiceSpecSpec | undefined;
    for (;;) {
      await core.changed.until(
        () => (spec = desiredServiceSpec(boot) ?? spec) !== undefined,
        signal,
      );
      publishServiceSpec(boot, spec);
      if (spec === undefined || !await runUntilOutdated(boot, cluster, spec)) break;
      countCall(core, ETCD_RESTART);
      setService(boot, "etcd", "Stopping", "Sending SIGTERM to task etcd");
      await pause(boot, scaled(boot, REAL_MS.serviceStop));
    }
    if (boot.etcdPhase === "left") publishServiceSpec(boot, undefined);
  });
}

function isLearner({ core }: Boot, { etcd }: ClusterWorld): boolean {
  return etcd.members().some(({ id, isLearner }) => isLearner && id === core.disk.etcdMemberId);
}

/** The data of a learner may be incomplete, so after a reboot it joins again. */
async function dropInterruptedLearner(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { disk } = boot.core;
  if (disk.etcdMemberId === undefined || !isLearner(boot, cluster)) return;
  setMembership(boot, "joining");
  await cluster.changed.until(() => cluster.etcd.hasQuorum(), boot.signal);
  if (isLearner(boot, cluster)) cluster.etcd.remove(disk.etcdMemberId);
  delete disk.etcdMemberId;
}

/** Returns whether etcd was stopped for new settings. A running learner keeps its old ones. */
async function runUntilOutdated(
  boot: Boot,
  cluster: ClusterWorld,
  spec: ServiceSpecSpec,
): Promise<boolean> {
  const { core } = boot;
  const id = core.disk.etcdMemberId ?? 0n;
  let seen: Pick<Boot, "config" | "hostname"> | undefined;
  let isOutdated = false;
  const needsRestart = (): boolean => {
    if (seen === undefined || seen.config !== boot.config || seen.hostname !== boot.hostname) {
      seen = { config: boot.config, hostname: boot.hostname };
      isOutdated = !equals(ServiceSpecSpecSchema, spec, desiredServiceSpec(boot) ?? spec);
    }
    const isRunning = boot.services.get("etcd")?.state === "Running";
    return isOutdated && !(isRunning && isLearner(boot, cluster));
  };
  let isStopped = false;
  const ended = new AbortController();
  const signal = AbortSignal.any([boot.signal, ended.signal]);
  const stopping = untilAny([core.changed, cluster.changed], needsRestart, signal)
    .then(() => core.clock.sleep(scaled(boot, REAL_MS.reconcile), signal))
    .then(() => {
      isStopped = !signal.aborted;
      if (isStopped) cluster.etcd.stop(id);
      core.changed.fire();
    }, () => {});
  try {
    setService(boot, "etcd", "Preparing", "Running pre state");
    while (core.pullsImages && !await pullMissing(boot, spec.image)) {
      if (await waitUpTo(boot, scaled(boot, REAL_MS.firstBackOff), () => isStopped)) return true;
    }
    await runEtcdProcess(boot, cluster, id, () => isStopped);
    return isStopped && boot.etcdPhase !== "left";
  } finally {
    ended.abort();
    await stopping;
  }
}
