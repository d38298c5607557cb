// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The static pods of a control plane. The kubelet polls Talos for the manifests, and Talos polls the
 * kubelet for the status, so a change takes up to 35 seconds to show in the machine's readiness.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { StaticPodStatusSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { publishStatus } from "../boot/status.ts";
import { msToNextTick, REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { PAUSE_IMAGE } from "../images/workload_images.ts";
import { isRecentTalos } from "../versions.ts";
import { sandboxError } from "./containerd.ts";
import { isImageMissing, startErrorOf } from "./components.ts";
import { renderPodStatus } from "./node_object.ts";
import type { StaticPod } from "./node_table.ts";
import type { PodManifest, PodName } from "./runtime.ts";

const STATUS = "StaticPodStatuses.kubernetes.talos.dev";

/** The kubelet fetches the manifests at its start, and then periodically. */
export async function pollManifests(boot: Boot): Promise<void> {
  const { core, kubernetes, signal } = boot;
  let poller: typeof kubernetes.kubelet;
  for (;;) {
    await core.changed.until(() => {
      const { kubelet, manifests, fetchedManifests } = kubernetes;
      return kubelet !== undefined && (kubelet !== poller || manifests !== fetchedManifests);
    }, signal);
    if (poller !== undefined && poller === kubernetes.kubelet) {
      const ms = msToNextTick(boot, REAL_MS.staticPodPoll, poller.startedMs);
      await waitUpTo(boot, ms, () => kubernetes.kubelet !== poller);
    }
    poller = kubernetes.kubelet;
    if (poller === undefined) continue;
    kubernetes.fetchedManifests = kubernetes.manifests;
    core.changed.fire();
  }
}

/** Runs one static pod, and replaces it when the kubelet has fetched another manifest. */
export async function runStaticPod(boot: Boot, name: PodName): Promise<void> {
  const { core, kubernetes, signal } = boot;
  for (;;) {
    const manifest = kubernetes.fetchedManifests.get(name);
    const isReplaced = (): boolean => kubernetes.fetchedManifests.get(name) !== manifest;
    if (manifest === undefined) setPod(boot, name, undefined);
    else await startContainer(boot, name, manifest, isReplaced);
    await core.changed.until(isReplaced, signal);
  }
}

/** Returns when the container serves or its manifest was replaced. */
async function startContainer(
  boot: Boot,
  name: PodName,
  manifest: PodManifest,
  isReplaced: () => boolean,
): Promise<void> {
  const { clock, pace } = boot.core;
  const { image, annotations } = manifest;
  const uid = crypto.randomUUID();
  const base = { name, uid, image, annotations, createdMs: clock.nowMs(), isReady: false };
  const show = (state: Partial<StaticPod>): void =>
    setPod(boot, name, { ...base, waiting: "", restarts: 0, ...state });
  const backOff = (attempt: number): Promise<boolean> => {
    const realMs = Math.min(REAL_MS.firstBackOff * 2 ** attempt, REAL_MS.longestBackOff);
    return waitUpTo(boot, scaled(boot, realMs), isReplaced);
  };
  show({ waiting: "ContainerCreating" });
  if (await waitUpTo(boot, pace.serviceMs, isReplaced)) return;
  const hasNoSandbox = async () =>
    sandboxError(boot.config?.documents ?? []) !== undefined ||
    await isImageMissing(boot, PAUSE_IMAGE);
  for (let attempt = 0; await hasNoSandbox(); attempt++) {
    if (await backOff(attempt)) return;
  }
  for (let attempt = 0; await isImageMissing(boot, image); attempt++) {
    show({ waiting: "ImagePullBackOff" });
    if (await backOff(attempt)) return;
  }
  // A container without a probe is Ready from its start, even if it is about to exit.
  const isReady = name === "kube-apiserver" && !isRecentTalos(boot.version);
  for (let restarts = 0;; restarts++) {
    const running = { restarts, isReady, startedMs: clock.nowMs() };
    show(running);
    if (startErrorOf(boot, name, manifest) === undefined) {
      if (await waitUpTo(boot, pace.serviceMs, isReplaced)) return;
      return show({ ...running, isReady: true, isServing: true });
    }
    if (await waitUpTo(boot, scaled(boot, REAL_MS.crash), isReplaced)) return;
    // The kubelet backs off only from the second exit.
    if (restarts === 0) continue;
    show({ restarts, waiting: "CrashLoopBackOff" });
    if (await backOff(restarts - 1)) return;
  }
}

function setPod({ core, kubernetes }: Boot, name: PodName, pod: StaticPod | undefined): void {
  if (kubernetes.pods.get(name) === pod) return;
  const pods = new Map(kubernetes.pods);
  if (pod === undefined) pods.delete(name);
  else pods.set(name, pod);
  kubernetes.pods = pods;
  core.changed.fire();
}

/** Talos fetches the statuses periodically, and deletes them as soon as the kubelet stops. */
export async function pollPodStatuses(boot: Boot): Promise<void> {
  const { core, kubernetes, signal } = boot;
  for (;;) {
    await core.changed.until(() => kubernetes.kubelet !== undefined, signal);
    const { kubelet } = kubernetes;
    const hasStopped = (): boolean => kubernetes.kubelet !== kubelet;
    let fetched: typeof kubernetes.pods | undefined;
    for (;;) {
      await core.changed.until(() => hasStopped() || kubernetes.pods !== fetched, signal);
      const ms = msToNextTick(boot, REAL_MS.staticPodStatusPoll, boot.startedMs);
      if (await waitUpTo(boot, ms, hasStopped)) break;
      fetched = kubernetes.pods;
      publishPodStatuses(boot, [...fetched.values()], kubelet?.spec.nodeName ?? "");
    }
    publishPodStatuses(boot, [], "");
  }
}

function publishPodStatuses(boot: Boot, pods: readonly StaticPod[], nodeName: string): void {
  const { resources } = boot;
  const byId = new Map(pods.map((pod) => [`kube-system/${pod.name}-${nodeName}`, pod]));
  for (const { metadata } of resources.state.snapshot({ namespace: "k8s", type: STATUS })) {
    if (!byId.has(metadata.id)) resources.remove(STATUS, metadata.id);
  }
  for (const [id, pod] of byId) {
    const podStatus = renderPodStatus(pod);
    const spec = create(StaticPodStatusSpecSchema, { podStatus });
    resources.put(STATUS, id, StaticPodStatusSpecSchema, spec, {
      yaml: `${JSON.stringify(podStatus)}\n`,
    });
  }
  boot.kubernetes.podStatuses = pods;
  publishStatus(boot);
}
