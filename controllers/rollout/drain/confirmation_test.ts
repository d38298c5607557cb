// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { type Collection, reducePage } from "../../../adapters/kubernetes/collections.ts";
import { type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { TestCluster } from "./testing_cluster.ts";
import type { App } from "./testing_objects.ts";
import { TestRollout } from "./testing_rollout.ts";

/** They make the cluster large enough for a cache. */
const ENDED_PODS = Array.from({ length: 100 }, (_, at) => (
  { metadata: { uid: `ended-${at}` }, spec: { nodeName: "other" }, status: { phase: "Succeeded" } }
));

/** A reboot of the nodes `a` to `c`, whose pods are cached. */
class CachedReboot {
  readonly rollout: TestRollout;
  readonly cluster: TestCluster;
  /** While set, the cache has these pods. */
  frozen: Tree[] | undefined;
  answersReads = true;
  reads = 0;

  constructor(readonly app: App) {
    const cluster = this.cluster = new TestCluster([..."abc"], 8, [app], () => 0);
    this.rollout = new TestRollout(cluster, "reboot");
    const read = (field: string, value: unknown): Tree[] => {
      if (!this.answersReads) throw new CodedError("unavailable", "no answer");
      this.reads++;
      return cluster.list("pods").filter((pod) =>
        (valueAt(pod, ...field.split(".")) ?? "") === value
      );
    };
    const cached = (path: string): Tree[] =>
      path.endsWith("/pods")
        ? [...this.frozen ?? cluster.list(path), ...ENDED_PODS]
        : cluster.list(path);
    this.rollout.source = {
      list: Object.assign(
        (path: string) => Promise.try(read, "spec.nodeName", path.split("%3D")[1]),
        {
          reduced: <T>(each: Collection<T>) => Promise.resolve(reducePage(each, cached(each.path))),
        },
      ),
      find: (path) => Promise.try(() => read("metadata.name", path.split("/").at(-1))[0]),
    };
  }

  freeze(): void {
    this.frozen = this.cluster.list("pods");
  }

  /** The fewest replicas that serve at any time. */
  async countLeastServing(minutes: number): Promise<number> {
    let least = Infinity;
    this.rollout.onStep = () => least = Math.min(least, this.cluster.countServing(this.app));
    await this.rollout.run(minutes);
    return least;
  }
}

Deno.test("a reboot with cached pods finishes, and keeps a replica", async () => {
  for (const nodes of ["ab", "aa", "abcbcb"]) {
    const reboot = new CachedReboot({ name: "web", nodes: [...nodes] });
    ok(await reboot.countLeastServing(10) > 0);
    deepStrictEqual([reboot.rollout.isDone, [...reboot.rollout.stops]], [true, []]);
  }
});

Deno.test("a stale cache does not let a drain take the replica whose siblings are gone", async () => {
  for (const nodes of ["ab", "abbbcc"]) {
    const reboot = new CachedReboot({ name: "web", nodes: [...nodes], fault: "quota" });
    reboot.freeze();
    reboot.cluster.pods.splice(1);
    strictEqual(await reboot.countLeastServing(5), 1);
    deepStrictEqual(reboot.cluster.evicted, []);
  }
});

Deno.test("a stale cache does not hide that both replicas have come to the node", async () => {
  const reboot = new CachedReboot({ name: "web", nodes: [..."bc"], fault: "quota" });
  reboot.freeze();
  for (const pod of reboot.cluster.pods) pod.node = reboot.cluster.nodes[0];
  strictEqual(await reboot.countLeastServing(5), 1);
});

Deno.test("a drain waits while the API does not confirm the cache", async () => {
  const reboot = new CachedReboot({ name: "web", nodes: [..."ab"] });
  reboot.answersReads = false;
  await reboot.rollout.run(3);
  deepStrictEqual(reboot.cluster.evicted, []);
  reboot.answersReads = true;
  await reboot.rollout.run(10);
  ok(reboot.rollout.isDone);
});

Deno.test("a drain that has stopped reads no pods", async () => {
  const reboot = new CachedReboot({ name: "web", nodes: [..."aa"], fault: "quota" });
  await reboot.rollout.run(5);
  const { reads, rollout: { stop } } = reboot;
  await reboot.rollout.run(5);
  deepStrictEqual([stop?.reasonCode, reboot.reads], ["ReplicaNotReady", reads]);
});
