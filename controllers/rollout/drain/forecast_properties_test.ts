// SPDX-License-Identifier: AGPL-3.0-or-later

// Random neglected clusters that do not change during their rollout. The plan must predict the drains.

import { deepStrictEqual, ok } from "node:assert/strict";
import { seededRandom } from "../../../lib/base/testing_random.ts";
import { seeds } from "../../../lib/base/testing_seed.ts";
import { TrackedWorkload_Pin as Pin } from "../../../proto/gen/batuta/drain_pb.ts";
import { withoutKind } from "./baseline.ts";
import { forecastDrains } from "./forecast.ts";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { TestRollout } from "./testing_rollout.ts";

const KINDS = [
  "stateless",
  "stateless",
  "volume",
  "localVolume",
  "leaderOnly",
  "onePerNode",
] as const;
const NEGLECT = [
  "none",
  "none",
  "oneFails",
  "newOnesFail",
  "noConfigMap",
  "lostVolume",
  "budget",
] as const;

function draw(seed: number): TestRollout {
  const random = seededRandom(seed);
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)] as T;
  const names = [..."abcd"].slice(0, pick([2, 3, 3, 4]));
  const drawn = Array.from({ length: pick([1, 2, 4]) }, (_, index) => {
    const [kind, neglect] = [pick(KINDS), pick(NEGLECT)];
    const nodes = Array.from({ length: pick([1, 2, 2, 3]) }, () => pick(names));
    if (neglect === "lostVolume" && kind === "localVolume") nodes[pick([...nodes.keys()])] = "x";
    const app: App = {
      name: `${kind}${index}`.toLowerCase(),
      kind,
      nodes: kind === "onePerNode" ? [...new Set(nodes)] : nodes,
      isOrdered: (kind === "volume" || kind === "localVolume") && pick([true, true, false]),
      startMs: pick([2_000, 15_000]),
      namesConfigMap: true,
      ...kind === "leaderOnly" && { standbys: pick(["annotation", "vault", "nothing"] as const) },
    };
    return {
      neglect,
      app: neglect === "budget" ? { ...app, minAvailable: app.nodes.length } : app,
    };
  });
  const cluster = new TestCluster(names, 32, drawn.map(({ app }) => app), random);
  for (const { app, neglect } of drawn) {
    if (neglect === "noConfigMap") app.fault = "missingConfigMap";
    // Nothing tells a failing standby from a healthy one.
    if (neglect !== "oneFails" && neglect !== "newOnesFail" || app.kind === "leaderOnly") continue;
    pick(cluster.pods.filter((pod) => pod.app === app)).failsProbe = true;
    if (neglect === "newOnesFail") app.fault = "probe";
  }
  cluster.advance(pick([4_000, 600_000]));
  const rollout = new TestRollout(
    cluster,
    pick(["reboot", "reboot", "reboot", "patch", "removal"] as const),
  );
  rollout.parallelism = pick([1, 1, 2]);
  if (rollout.operation === "removal") rollout.queue.pop();
  return rollout;
}

/** Accepts the plan's list at once, or else each workload when it holds a drain. */
async function check(rollout: TestRollout, acceptsPlan: boolean): Promise<void> {
  const { cluster } = rollout;
  const { atStake, failing, workloads } = forecastDrains(await rollout.readForecastFacts());
  const announced = [...atStake.keys(), ...failing].map(withoutKind);
  if (acceptsPlan) rollout.accepted = [...atStake.keys()].map(withoutKind);
  // The plan says that the others are down while they move, or while their node is.
  const kept = workloads.filter(({ record: { name, isReplicated, isSpread, pin } }) =>
    rollout.operation === "removal"
      ? isReplicated && pin === Pin.NONE
      : atStake.has(name) && !isReplicated || isSpread || isReplicated && pin === Pin.NONE
  ).map(({ record }) => withoutKind(record.name));
  rollout.onStep = () => {
    for (const app of cluster.apps) {
      const name = `shop/${app.name}`;
      if (!kept.includes(name) || rollout.accepted.includes(name)) continue;
      const isLeader = app.kind === "leaderOnly" && app.standbys !== "nothing";
      ok(isLeader || cluster.countServing(app) > 0, `${name} is down, and was not accepted`);
    }
  };
  const listHolding = (): string[] =>
    (rollout.status?.drains ?? []).flatMap(({ stoppedBy, heldByBudget }) =>
      stoppedBy.length > 0 ? stoppedBy : heldByBudget.filter((name) => isStrict(name))
    ).filter((name) => !rollout.accepted.includes(name));
  const isStrict = (name: string): boolean =>
    cluster.apps.some((app) => `shop/${app.name}` === name && app.minAvailable);
  while (!rollout.isDone) {
    await rollout.run(60, () => rollout.isDone || listHolding().length > 0);
    const holding = listHolding();
    ok(rollout.isDone || holding.length > 0, "the rollout hangs");
    deepStrictEqual(
      holding.filter((name) => !announced.includes(name)),
      [],
      "a stop was not in the plan",
    );
    rollout.accepted.push(...holding);
  }
}

for (const acceptsPlan of [false, true]) {
  const when = acceptsPlan ? "in the plan" : "at each stop";
  Deno.test(`every stop was in the plan, and only workloads that are accepted ${when} go down`, async () => {
    for (const seed of seeds(20, 300)) {
      const rollout = draw(seed);
      await check(rollout, acceptsPlan).catch((error) => {
        const { operation, parallelism, accepted, status, cluster: { apps, pods } } = rollout;
        const state = {
          operation,
          parallelism,
          accepted,
          apps,
          pods: pods.map(({ uid, node, isReady }) => `${uid}@${node?.name}:${isReady}`),
          waits: status?.drains.map(({ machine, reason }) => `${machine}: ${reason}`),
        };
        throw new Error(`BATUTA_SEED=${seed}: ${error.message}\n${JSON.stringify(state)}`, {
          cause: error,
        });
      });
    }
  });
}
