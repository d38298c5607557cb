// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kubelet as a Talos service: started, restarted after a change, or crashing. @module */

import type { Boot } from "../boot/boot.ts";
import { crashLoop, failToCreate, startedMessage } from "../boot/crash_loop.ts";
import { setService } from "../boot/status.ts";
import { pause, REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { startOutput } from "../logs/process_output.ts";
import { isImageMissing, mountErrorOf, startErrorOf, versionOf } from "./components.ts";
import type { KubeletSpec } from "./runtime.ts";

const ID = "kubelet";

/** Runs the kubelet's process until `mustStop`. */
type KubeletProcess = (spec: KubeletSpec, mustStop: () => boolean) => Promise<void>;

/** Runs the service until the machine loses power. Without `real`, the process is emulated. */
export async function runKubelet(boot: Boot, real?: KubeletProcess): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const hasFailed = (): boolean => boot.services.get(ID)?.state === "Failed";
  for (;;) {
    await core.changed.until(() => kubernetes.kubeletSpec !== undefined, signal);
    const spec = kubernetes.kubeletSpec;
    if (spec === undefined) continue;
    kubernetes.isKubeletRestartRequested = false;
    const mustRestart = () =>
      kubernetes.kubeletSpec !== spec || kubernetes.isKubeletRestartRequested;
    try {
      await runProcess(boot, spec, () => mustRestart() || hasFailed(), real);
    } finally {
      kubernetes.kubelet = undefined;
      core.changed.fire();
    }
    if (hasFailed()) {
      await core.changed.until(mustRestart, signal);
      continue;
    }
    setService(boot, ID, "Stopping", "Sending SIGTERM to task kubelet");
    await pause(boot, scaled(boot, REAL_MS.serviceStop));
    setService(boot, ID, "Finished", "Service finished successfully");
  }
}

async function runProcess(
  boot: Boot,
  spec: KubeletSpec,
  mustStop: () => boolean,
  real?: KubeletProcess,
): Promise<void> {
  const { core, signal } = boot;
  // Talos keeps the client certificate for as long as any accepted CA has signed it.
  if (!spec.acceptedCas.includes(core.disk.kubeletCa ?? "")) delete core.disk.kubeletCa;
  setService(boot, ID, "Preparing", "Running pre state");
  while (await isImageMissing(boot, spec.image)) {
    if (await waitUpTo(boot, scaled(boot, REAL_MS.firstBackOff), mustStop)) return;
  }
  const mountError = mountErrorOf(boot);
  if (mountError !== undefined) return await failToCreate(boot, ID, mountError, mustStop);
  if (real !== undefined) return await real(spec, mustStop);
  const error = startErrorOf(boot, ID, spec);
  if (error !== undefined) return await crashLoop(boot, ID, error, mustStop);
  boot.kubernetes.kubelet = { spec, startedMs: core.clock.nowMs() };
  const output = startOutput(ID, versionOf(spec.image), core.clock.nowMs());
  setService(boot, ID, "Running", startedMessage(ID), { health: "unknown", output });
  if (await waitUpTo(boot, scaled(boot, REAL_MS.kubeletFirstHealthCheck), mustStop)) return;
  setService(boot, ID, "Running", "Health check successful");
  await core.changed.until(mustStop, signal);
}
