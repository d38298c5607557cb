// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { Secret } from "../../../lib/base/redact.ts";
import { type KubernetesPod, readPod, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { type Drain, type DrainPort, drainRound, setCordoned } from "./drain.ts";
import { NOTHING_TO_DRAIN } from "./testing.ts";
import { CodedError } from "../../../lib/base/errors.ts";

const NODE = {
  name: "n",
  cluster: { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } },
};
const { signal } = new AbortController();

const NOW = Date.parse("2026-05-01T12:00:00Z");
const USUAL = { node: NODE, isStrict: true, isOnlyNode: false, podSelector: undefined, nowMs: NOW };
const DNS = { ownerReferences: [{ kind: "ReplicaSet", uid: "dns", controller: true }] };
const READY = { conditions: [{ type: "Ready", status: "True" }] };

/**
 * `osd` and `dns` are critical, `stuck` refuses its eviction, and `calico` returns. Each has a volume.
 * The replacement of `dns` has the status `node.replacement`.
 */
function nodeWith(...names: string[]) {
  let created = 0;
  const podOf = (name: string) =>
    readPod({
      metadata: {
        namespace: "shop",
        name,
        uid: `uid-${created++}`,
        labels: { app: name },
        ...name === "dns" && DNS,
      },
      status: READY,
      spec: {
        priority: name === "osd" || name === "dns" ? 2_000_001_000 : 0,
        containers: [{ image: `registry.example.org/${name}:v1` }],
        volumes: [{ persistentVolumeClaim: { claimName: name } }],
      },
    });
  const node = {
    pods: names.map(podOf),
    attached: [] as string[],
    evicted: [] as string[],
    isUnmounted: false,
    isCordoned: false,
    replacement: {} as Tree,
  };
  const replacements = (): Tree[] =>
    node.evicted.filter((name) => name === "dns").map(() => ({
      metadata: { ...DNS, creationTimestamp: new Date(NOW).toISOString() },
      status: node.replacement,
    }));
  const kubernetes: DrainPort = {
    ...NOTHING_TO_DRAIN,
    setUnschedulable: (_cluster, _name, isSet) => Promise.resolve(void (node.isCordoned = isSet)),
    listLeavingPods: () => Promise.resolve(node.pods),
    listPods: () => Promise.resolve(node.pods),
    list: (_cluster, path) =>
      Promise.resolve(
        path.endsWith("/pods")
          ? replacements()
          : node.attached.map((name): Tree =>
            path.endsWith("/volumeattachments")
              ? {
                metadata: node.isUnmounted ? { deletionTimestamp: "2026-05-01T12:00:00Z" } : {},
                spec: { nodeName: "n", source: { persistentVolumeName: `pv-${name}` } },
              }
              : { metadata: { namespace: "shop", name }, spec: { volumeName: `pv-${name}` } }
          ),
      ),
    evict: (_cluster, { name, uid }) => {
      if (name === "stuck") {
        return Promise.resolve({ kind: "blocked", budget: "db", reason: "", retryAfterMs: 1 });
      }
      node.evicted.push(name);
      node.pods = node.pods.filter((pod) => pod.uid !== uid).concat(
        name === "calico" ? podOf(name) : [],
      );
      return Promise.resolve({ kind: "evicted" });
    },
  };
  let pods: readonly string[] | undefined;
  /** Runs up to five rounds, and returns `done` or the blocker. */
  const drain = async (options: Partial<Drain> = {}): Promise<string> => {
    for (let count = 1;; count++) {
      const round = await drainRound(
        kubernetes,
        { ...USUAL, ...options, pods },
        signal,
      );
      pods = round.pods;
      if (round.isDone || count === 5) return round.isDone ? "done" : round.blocker?.message ?? "";
    }
  };
  /** Makes the calls of one round, after the pods were listed. */
  const round = (options: Partial<Drain> = {}) =>
    drainRound(kubernetes, { ...USUAL, pods: node.pods.map(({ uid }) => uid), ...options }, signal);
  const change = (name: string, fields: Partial<KubernetesPod>) =>
    node.pods = node.pods.map((pod) => pod.name === name ? { ...pod, ...fields } : pod);
  return { node, drain, round, change, kubernetes };
}

Deno.test("a drain ends although a pod that tolerates the cordon is recreated", async () => {
  const { node, drain } = nodeWith("calico", "web");
  deepStrictEqual([await drain(), node.evicted], ["done", ["calico", "web"]]);
});

Deno.test("a pod that cannot be evicted is named, and the storage stays for it", async () => {
  const { node, drain } = nodeWith("osd", "stuck", "web");
  strictEqual(await drain(), 'eviction is blocked for shop/stuck (PodDisruptionBudget "db")');
  deepStrictEqual(node.evicted, ["web"]);
});

Deno.test("a strict drain evicts the storage after the volumes of the applications are detached", async () => {
  const { node, drain } = nodeWith("osd", "web");
  node.attached = ["web", "osd"];
  match(await drain(), /still attached to the node: pv-web$/);
  deepStrictEqual(node.evicted, ["web"]);
  node.attached = ["osd"];
  match(await drain(), /still attached to the node: pv-osd$/);
  node.attached = [];
  deepStrictEqual([await drain(), node.evicted], ["done", ["web", "osd"]]);
});

Deno.test("a basic drain evicts all pods at once, and ignores volumes", async () => {
  const { node, drain } = nodeWith("osd", "web");
  node.attached = ["web"];
  deepStrictEqual([await drain({ isStrict: false }), node.evicted], ["done", ["osd", "web"]]);
});

Deno.test("a drain leaves the pods outside its selector, and their volumes", async () => {
  const { node, drain } = nodeWith("stuck", "web");
  node.attached = ["stuck"];
  deepStrictEqual([await drain({ podSelector: "app!=stuck" }), node.evicted], ["done", ["web"]]);
});

Deno.test("the drain of a single node leaves the storage, and the pods that refuse", async () => {
  const { node, drain } = nodeWith("osd", "stuck", "web");
  node.attached = ["stuck"];
  deepStrictEqual([await drain({ isOnlyNode: true }), node.evicted], ["done", ["web"]]);
});

Deno.test("a CSI controller stays until the volumes of all other pods are detached", async () => {
  const { node, drain } = nodeWith("csi-attacher", "osd", "web");
  Object.assign(node, { attached: ["web", "osd"], isUnmounted: true });
  match(await drain(), /pv-web$/);
  node.attached = ["osd"];
  match(await drain(), /pv-osd$/);
  node.attached = [];
  deepStrictEqual([await drain(), node.evicted], ["done", ["web", "osd", "csi-attacher"]]);
});

Deno.test("a drain waits for the unmount, but not for a CSI controller that it has evicted", async () => {
  const { node, drain } = nodeWith("unknown-driver", "dns", "web");
  node.attached = ["web"];
  match(await drain(), /pv-web$/);
  node.isUnmounted = true;
  strictEqual(await drain(), "done");
});

Deno.test("the second critical pod of an owner waits while the first one's replacement starts", async () => {
  const unschedulable = { conditions: [{ type: "PodScheduled", status: "False" }] };
  const endings = [[READY, NOW], [unschedulable, NOW], [{ phase: "Failed" }, NOW], [
    {},
    NOW + 60_000,
  ]] as const;
  for (const isStrict of [true, false]) {
    for (const [replacement, nowMs] of endings) {
      const { node, drain } = nodeWith("dns", "dns", "osd");
      match(await drain({ isStrict }), /new pod of their owner is ready: shop\/dns$/);
      deepStrictEqual(node.evicted, ["dns", "osd"]);
      node.replacement = replacement;
      deepStrictEqual([await drain({ isStrict, nowMs }), node.pods], ["done", []]);
    }
  }
});

Deno.test("a critical pod waits while another of its owner terminates", async () => {
  const { node, drain } = nodeWith("dns", "dns");
  node.pods = node.pods.map((pod, index) => ({ ...pod, isTerminating: index === 0 }));
  match(await drain(), /have not terminated/);
  deepStrictEqual(node.evicted, []);
});

Deno.test("a long grace period is no delay of the drain, unless its timeout is an override", async () => {
  const { round, change } = nodeWith("loki");
  change("loki", { isTerminating: true, deletionMs: NOW + 4_800_000 });
  const codeOf = async (options: Partial<Drain>) => (await round(options)).blocker?.code;
  strictEqual(await codeOf({ nowMs: NOW + 4_000_000 }), "WaitingForGracePeriod");
  strictEqual(await codeOf({ nowMs: NOW + 4_800_000 }), "DrainingNode");
  strictEqual(await codeOf({ endsOnTimeout: true }), "DrainingNode");
});

Deno.test("a drain does not hide that its node was uncordoned after the pods were listed", async () => {
  const { node, drain } = nodeWith("stuck");
  await drain();
  strictEqual(node.isCordoned, true);
  node.isCordoned = false;
  await drain();
  strictEqual(node.isCordoned, false);
});

Deno.test("a drain evicts nothing before its list is stored, and an empty node is done at once", async () => {
  const { node, round } = nodeWith("web");
  deepStrictEqual([await round({ pods: undefined }), node.evicted], [{
    pods: ["uid-0"],
    isDone: false,
  }, []]);
  strictEqual((await nodeWith().round({ pods: undefined })).isDone, true);
});

Deno.test("the pods of Longhorn and Rook go after the applications, whatever their priority", async () => {
  for (
    const labels of [{ "longhorn.io/component": "instance-manager" }, { app: "rook-ceph-osd" }]
  ) {
    const { node, round, change } = nodeWith("storage", "web");
    change("storage", { labels });
    node.attached = ["earlier"];
    deepStrictEqual([(await round()).blocker, node.evicted], [undefined, ["web"]]);
  }
});

Deno.test("a single node waits for a refusing pod in a basic drain, and for the other pods in a strict one", async () => {
  const single = { isOnlyNode: true };
  strictEqual(
    (await nodeWith("stuck").round({ ...single, isStrict: false })).blocker?.code,
    "DrainBlockedByPDB",
  );
  deepStrictEqual((await nodeWith("stuck", "web").round(single)).pods, ["uid-1"]);
});

Deno.test("only the ready critical pods of one owner are evicted one at a time", async () => {
  for (const fields of [{ priority: 0 }, { controller: "" }, { isReady: false }]) {
    const { node, round, change } = nodeWith("dns", "dns");
    change("dns", fields);
    await round();
    deepStrictEqual(node.evicted, ["dns", "dns"]);
  }
});

Deno.test("a drain waits for the volume of a finished pod, but not for those of other nodes", async () => {
  for (const phase of ["Succeeded", "Failed"]) {
    const { node, round, change } = nodeWith("job");
    change("job", { phase });
    node.attached = ["job"];
    match((await round({ pods: [] })).blocker?.message ?? "", /pv-job$/);
    strictEqual((await round({ pods: [], node: { ...NODE, name: "other" } })).isDone, true);
  }
});

Deno.test("a refusal without a budget is quoted, and a failed call ends the round", async () => {
  const { round, kubernetes } = nodeWith("web");
  kubernetes.evict = () =>
    Promise.resolve({
      kind: "blocked",
      budget: "",
      reason: "a webhook denies it",
      retryAfterMs: 1,
    });
  const { blocker } = await round();
  strictEqual(blocker?.code, "EvictionRefused");
  match(blocker.message, /shop\/web \(a webhook denies it\)/);
  kubernetes.evict = () => Promise.reject(new CodedError("unavailable", "No answer"));
  await rejects(round(), /No answer/);
});

Deno.test("setCordoned() ignores a missing node, and no other error", async () => {
  const failing = (error: Error) => ({ setUnschedulable: () => Promise.reject(error) });
  await setCordoned(failing(new CodedError("notFound", "No node")), NODE, true, signal);
  await rejects(
    setCordoned(failing(new CodedError("permissionDenied", "Frozen")), NODE, true, signal),
    /Frozen/,
  );
});
