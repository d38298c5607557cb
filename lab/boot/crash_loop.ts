// SPDX-License-Identifier: AGPL-3.0-or-later

/** A Talos service whose process exits right after each start, or cannot start. @module */

import { exitOutput } from "../logs/process_output.ts";
import type { Boot, ServiceHealth } from "./boot.ts";
import { setService } from "./status.ts";
import { REAL_MS, scaled, waitUpTo } from "./timing.ts";

/** Each restart sends events to the server, so a fast machine is not allowed to flood it. */
const SHORTEST_RESTART_MS = 500;

/**
 * Restarts a service until `isOver` holds. During the first start its health is still unknown, and
 * Talos counts a running service of unknown health as ready.
 */
export async function crashLoop(
  boot: Boot,
  id: "kubelet" | "etcd",
  error: string,
  isOver: () => boolean,
): Promise<void> {
  const exit = `Error running Containerd(${id}), going to restart forever: ` +
    `task "${id}" failed: exit code 1`;
  for (let health: ServiceHealth = "unknown";; health = "unhealthy") {
    setService(boot, id, "Running", startedMessage(id), { health });
    if (await waitUpTo(boot, scaled(boot, REAL_MS.crash), isOver)) return;
    const output = exitOutput(id, error, boot.core.clock.nowMs());
    setService(boot, id, "Waiting", exit, { output });
    if (await waitUpTo(boot, restartMsOf(boot), isOver)) return;
  }
}

/** Retries a container that runc cannot create. No process runs, so the service's log stays as it is. */
export async function failToCreate(
  boot: Boot,
  id: "kubelet",
  error: string,
  isOver: () => boolean,
): Promise<void> {
  const event = `Error running Containerd(${id}), going to restart forever: ` +
    `failed to create task: "${id}": failed to create shim task: OCI runtime create failed: ` +
    `runc create failed: unable to start container process: error during container init: ${error}`;
  do {
    setService(boot, id, "Waiting", event, { isRetry: true });
  } while (!await waitUpTo(boot, restartMsOf(boot), isOver));
}

function restartMsOf(boot: Boot): number {
  return Math.max(SHORTEST_RESTART_MS, scaled(boot, REAL_MS.serviceRestart));
}

/** The event of a service whose process was started. */
export function startedMessage(id: string): string {
  return `Started task ${id} (PID ${
    2000 + Math.floor(Math.random() * 30_000)
  }) for container ${id}`;
}
