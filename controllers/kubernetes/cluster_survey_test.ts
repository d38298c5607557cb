// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import { DisruptionPurpose as Purpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ClusterDisruptions, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { ClusterSurvey } from "../../resources/risk/cluster_survey.ts";
import { runFinalCheck } from "../rollout/disruption/final_check.ts";
import { createWorld, reconcile, type World } from "../rollout/disruption/testing_world.ts";
import { clusterDisruptionsController } from "../rollout/scheduling/cluster_disruptions.ts";
import { clusterSurveyController } from "./cluster_survey.ts";

/** A cluster without health checks, whose Ceph is broken. */
function createCluster(skipped?: string): World {
  const world = createWorld();
  world.put(Cluster, "c", {}, {
    [SETTINGS.healthChecks.key]: undefined,
    [SETTINGS.skippedPresets.key]: skipped,
  });
  world.put(LoadBalancerStatus, "c", { healthy: true });
  const ceph = { status: { ceph: { health: "HEALTH_ERR" } } };
  world.ports.kubernetes.list = (_target, path) =>
    Promise.resolve(path.endsWith("/cephclusters") ? [ceph] : []);
  return world;
}

/** Why a worker may not go down, and why it may not be wiped. */
async function refusalsOf(world: World): Promise<(string | undefined)[]> {
  world.put(MachineDisruption, "w", {});
  const budget = await reconcile(
    world,
    clusterDisruptionsController(world.ports),
    ClusterDisruptions,
    "c",
  );
  const intent = { operation: "wipe", purpose: Purpose.REMOVAL, operationId: "t" } as const;
  const { signal } = new AbortController();
  const wipe = await runFinalCheck(world.drain("w"), intent, { ...world, signal });
  return [budget?.spec.waits[0]?.reasonCode, wipe.refusal?.code];
}

const HELD = ["HealthCheckFailed", "HealthCheckFailed"];
const FREE = [undefined, undefined];

Deno.test("a preset applies before any survey has seen its objects, unless it is skipped", async () => {
  deepStrictEqual(await refusalsOf(createCluster()), HELD);
  deepStrictEqual(await refusalsOf(createCluster("longhorn, Rook-Ceph")), FREE);
});

Deno.test("a detected preset outlasts a failing API, but not its operator", async () => {
  const refusalsAfter = async (code: ErrorCode) => {
    const world = createCluster();
    const survey = await reconcile(world, clusterSurveyController(world.ports), ClusterSurvey, "c");
    strictEqual(survey?.spec.presets.join(), "rook-ceph");
    world.ports.kubernetes.list = () => Promise.reject(new CodedError(code, "No list"));
    return await refusalsOf(world);
  };
  deepStrictEqual(await refusalsAfter("unavailable"), HELD);
  deepStrictEqual(await refusalsAfter("notFound"), FREE);
});

Deno.test("Deployments are listed once an hour, and in every survey while a tool conflicts", async () => {
  const world = createCluster();
  const controller = clusterSurveyController(world.ports);
  const toolsAfter = async (minutes: number, image: string): Promise<string | undefined> => {
    world.nowMs += minutes * 60_000;
    const deployment = { spec: { template: { spec: { containers: [{ image }] } } } };
    world.ports.kubernetes.list = (_target, path) =>
      Promise.resolve(path.endsWith("/deployments") ? [deployment] : []);
    const survey = await reconcile(world, controller, ClusterSurvey, "c");
    return survey?.spec.tools.map(({ name }) => name).join();
  };
  strictEqual(await toolsAfter(0, "example.org/argocd"), "Argo CD");
  strictEqual(await toolsAfter(55, "example.org/tuppr"), "Argo CD");
  strictEqual(await toolsAfter(5, "example.org/tuppr"), "tuppr");
  strictEqual(await toolsAfter(5, "example.org/shop"), "");
});
