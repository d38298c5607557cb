// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock real-nodes 2
// @parts 2

/** The harmful and the harmless changes of this folder, through `batuta apply`. @module */

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import type { Edit } from "../apply/fixture.ts";
import { REPLICATED } from "../support/applications/manifests.ts";
import { listOutages, replicatedOf } from "../support/applications/requests.ts";
import { canRunRealNodes } from "../support/lab_server.ts";
import { TALOS, WORKERS } from "./cluster.ts";
import { nextVersion, type Patch } from "./commands.ts";
import { NODE_FAULTS, PREDICTABLE, WRONG_ROUTES } from "./harmful_patches.ts";
import { HARMLESS_PATCHES } from "./harmless_patches.ts";
import { watchReadyReplicas } from "./ready_replicas.ts";
import { type ServerlessCluster, startServerlessCluster } from "./serverless_cluster.ts";
import { report, requireRequests, runSteps, type Step } from "./steps.ts";
import type { Trial } from "./trials.ts";

/** The findings that `check` words differently from a server's plan. */
const WORDS_OF_CHECK: Readonly<Record<string, RegExp>> = {
  // A patch may not have a key, whereas a file has all of them.
  "encryption-key": /secretbox/i,
  "kubeprism-port": /SERIOUS.*7445/,
};

function editOf({ patch, scope = "workers" }: Patch): Edit {
  return (text, machine) => {
    const { isControlPlane } = machine.view();
    const isMeant = {
      "cluster": true,
      "workers": !isControlPlane,
      "control plane": isControlPlane,
      "one worker": machine.hardware.address === WORKERS.at(-1)?.address,
    }[scope];
    return isMeant ? applyPatches(text, [patch]) : text;
  };
}

/** The plan refuses the files, or the run stops and restores the machine that has failed. */
function harmfulStep(trial: Trial): Step<ServerlessCluster> {
  return {
    name: trial.name,
    async run(cluster, undo) {
      const { site, applications, kubectl } = cluster;
      const before = site.machines.map(({ config }) => config);
      const reached = new Set<number>();
      for (const [at, machine] of site.machines.entries()) {
        undo.defer(machine.onChange(() => machine.config !== before[at] && reached.add(at)));
      }
      undo.defer(async () => {
        site.render();
        await site.apply(0);
        await applications.untilWhole();
      });
      site.render(editOf(trial));
      const output = await site.apply(1);
      if (trial.plan !== undefined) {
        match(output, /^Refused:/m);
        match(output, WORDS_OF_CHECK[trial.name] ?? trial.plan);
        return strictEqual(reached.size, 0);
      }
      const [stop = ""] = /^Stopped:.*/m.exec(output) ?? [];
      ok(stop, output);
      match(output, trial.failure ?? /./);
      const { reaches = 1 } = trial;
      ok(reached.size <= (typeof reaches === "number" ? reaches : WORKERS.length), output);
      // As under a server, the machines that had passed keep the change.
      const changed = site.machines.filter(({ config }, at) => config !== before[at]);
      const [named = ""] = /^These nodes keep their new files:.*/m.exec(output) ?? [];
      strictEqual(changed.length, reached.size - 1, output);
      ok(changed.every((each) => named.includes(each.view().hostname)), output);
      // The user is told to restart the pods that were created under the change.
      for (const [, words = ""] of output.matchAll(/kubectl (.*\bdelete pod.*)/g)) {
        await kubectl([...words.trim().split(" "), "--ignore-not-found"]);
      }
      await applications.untilWhole();
      const requests = report(cluster, `at machine ${reached.size}: ${stop}`);
      requireRequests(requests);
      deepStrictEqual(listOutages(requests), []);
    },
  };
}

/** One command finishes the change. The edits add up, as at a real site. */
function harmlessStep(
  name: string,
  edits: Edit[],
  makeEdit: (cluster: ServerlessCluster) => Edit | Promise<Edit>,
): Step<ServerlessCluster> {
  return {
    name,
    async run(cluster) {
      const { site, applications, kubectl } = cluster;
      edits.push(await makeEdit(cluster));
      site.render(...edits);
      await using replicas = watchReadyReplicas(cluster);
      await site.apply(0);
      site.assertConverged();
      const nodes = await kubectl(["get", "nodes", "-o=json"]);
      deepStrictEqual(
        nodes.match(/"unschedulable"|PreferNoSchedule|batuta\.altlinux\.org\/.*/g),
        null,
      );
      await applications.untilWhole();
      const requests = report(cluster, "rolled out");
      requireRequests(requests);
      deepStrictEqual(replicatedOf(requests).filter(({ failed }) => failed > 0), []);
      deepStrictEqual(REPLICATED.filter((each) => replicas.fewest.get(each) === 0), []);
    },
  };
}

function replacing(from: string, to: string): Edit {
  return (text) => text.replaceAll(`:v${from}`, `:v${to}`);
}

Deno.test({
  name: "apply stops a harmful change, and finishes a harmless one (needs real nodes)",
  ignore: !canRunRealNodes(),
  async fn(t) {
    await using cleanup = new AsyncDisposableStack();
    const edits: Edit[] = [];
    await runSteps(t, await startServerlessCluster(cleanup), [
      ...[...PREDICTABLE, ...WRONG_ROUTES, ...NODE_FAULTS].map(harmfulStep),
      ...HARMLESS_PATCHES.map((patch) => harmlessStep(patch.name, edits, () => editOf(patch))),
      harmlessStep(
        "upgrade-kubernetes",
        edits,
        async ({ kubernetes }) => replacing(kubernetes, await nextVersion("kubernetes")),
      ),
      harmlessStep("upgrade-talos", edits, () => replacing(TALOS.from, TALOS.to)),
    ]);
  },
});
