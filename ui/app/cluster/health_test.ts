// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  ClusterStatusSpec_Phase as Phase,
  ClusterStatusSpecSchema,
  OngoingTaskSpecSchema,
} from "../../../proto/gen/omni/specs_pb.ts";
import type { MachineState } from "../../core/fleet/row.ts";
import { activitiesOf, badgeOf, healthOf, ROLLING_OUT } from "./health.ts";
import { ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";

/** The badge of a cluster in which only the running machines are connected. */
function wordsOf(...states: MachineState[]): string[] {
  const [total, healthy] = [states.length, states.filter((state) => state === "running").length];
  const status = create(ClusterStatusSpecSchema, {
    phase: Phase.RUNNING,
    kubernetesAPIReady: healthy > 0,
    machines: { total, requested: total, healthy, connected: healthy },
  });
  const { tone, word } = healthOf(status, [], states.map((state) => ({ state, sinceMs: 0 })));
  return [tone, word];
}

Deno.test("a planned reboot is no fault of the cluster", () => {
  deepEqual(wordsOf("running", "changing"), ["changing", "changing"]);
  deepEqual(wordsOf("changing"), ["changing", "changing"]);
});

Deno.test("a lost or failed machine is a fault, also during a planned reboot", () => {
  deepEqual(wordsOf("running", "offline"), ["attention", "not ready"]);
  deepEqual(wordsOf("running", "changing", "offline"), ["attention", "not ready"]);
  deepEqual(wordsOf("running", "changing", "attention"), ["attention", "not ready"]);
  deepEqual(wordsOf("offline"), ["attention", "unreachable"]);
});

Deno.test("the Kubernetes API has a minute to answer after a machine has become ready", () => {
  const status = create(ClusterStatusSpecSchema, {
    phase: Phase.RUNNING,
    machines: { total: 1, requested: 1, healthy: 1, connected: 1 },
  });
  const members = [{ state: "running", sinceMs: 0 }] as const;
  const tones = [59_000, 60_000].map((nowMs) => healthOf(status, [], members, nowMs).tone);
  deepEqual(tones, ["changing", "attention"]);
});

Deno.test("the badge names the Talos upgrade while the Kubernetes upgrade waits for it", () => {
  const tasks = (["kubernetesUpgrade", "talosUpgrade"] as const).map((kind) => (
    { spec: create(OngoingTaskSpecSchema, { details: { case: kind, value: {} } }) }
  ));
  deepEqual(healthOf(undefined, activitiesOf(tasks), []).word, "upgrading Talos");
});

Deno.test("a stopped rollout has one state, unless the cluster has another problem", () => {
  const status = create(ClusterStatusSpecSchema, { kubernetesAPIReady: true });
  const obstacle = create(ObstacleSchema, { code: "Own" });
  const wordOf = (phase: string, codes: string[], of = status) => {
    const problems = codes.map((code) => ({ code, reason: "", needsPerson: true }));
    return badgeOf(ROLLING_OUT, [{ kind: "config", phase, obstacle }], problems, of).word;
  };
  deepEqual([wordOf("paused", ["Own"]), wordOf("rolled-back", ["Own"])], ["paused", "rolled back"]);
  deepEqual([
    wordOf("paused", ["Other"]),
    wordOf("blocked", ["Own"]),
    wordOf("rolled-back", ["Own", "Other"]),
    wordOf("failed", ["Own"], { ...status, kubernetesAPIReady: false }),
  ], Array(4).fill("action required"));
});
