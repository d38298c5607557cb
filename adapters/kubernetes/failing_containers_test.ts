// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { readNodeWorkloads } from "./node_workloads.ts";

Deno.test("a container that crashes is named, and one that starts or has rebooted is not", async () => {
  const ended = (reason: string) => ({ terminated: { exitCode: 1, reason } });
  const waiting = (reason: string) => ({ state: { waiting: { reason } } });
  const items = [
    { state: { running: {} }, lastState: ended("Error") },
    { ...waiting("CrashLoopBackOff"), lastState: ended("Error") },
    waiting("ImagePullBackOff"),
    waiting("PodInitializing"),
    { state: { running: {} }, lastState: ended("Unknown") },
    { ready: true, lastState: ended("Error") },
  ].map((status) => ({
    spec: { nodeName: "a" },
    status: { initContainerStatuses: [{ name: "config", ...status }] },
  }));
  const node = { metadata: { name: "a" } };
  const { pods } = await readNodeWorkloads(() => Promise.resolve({ items }), node, []);
  deepStrictEqual(pods.map(({ failingContainer }) => failingContainer), [
    "container config exits with code 1",
    "container config exits with code 1",
    "container config cannot pull its image",
    undefined,
    undefined,
    undefined,
  ]);
});
