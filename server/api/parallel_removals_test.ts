// SPDX-License-Identifier: AGPL-3.0-or-later

// Terraform deletes in parallel, so one deletion is validated while another is being committed.

import { ok, rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { type Ref, refOf } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { Link } from "../../resources/link/link.ts";
import { createAuthorizer } from "./authorizer.ts";
import { createDecompressor } from "./compression/dictionary.ts";
import { createPolicy } from "./policy.ts";
import { ANYBODY } from "./testing.ts";
import { CP_NODE, MACHINE, VERSIONS } from "./testing_rules.ts";

const FIRST = refOf(MachineSetNode, MACHINE);
const LAST = refOf(MachineSetNode, MACHINE.replace("d", "e"));
const REFUSAL = /last control plane.*deletion protection/;

/** A protected cluster with two control planes, on a store that commits asynchronously. */
async function openCluster() {
  let failure: CodedError | undefined;
  const commit = () => failure ? Promise.reject(failure) : Promise.resolve();
  const state = await openState({ store: { ...openMemoryStore(), immediate: false, commit } });
  const annotations = { [SETTINGS.deletionProtection.key]: "true" };
  await putResource(state, Cluster, { id: "a", spec: VERSIONS, annotations });
  for (const { id } of [FIRST, LAST]) {
    await putResource(state, Link, { id, spec: {} });
    await putResource(state, MachineSetNode, { id, spec: {}, labels: CP_NODE });
  }
  const policy = createPolicy({
    types: CATALOGUE,
    authorizer: createAuthorizer(CATALOGUE),
    state,
    decompressor: createDecompressor(),
  });
  return {
    state,
    async remove(ref: Ref, verb: "teardown" | "destroy" = "teardown") {
      policy.check(verb, ref, ANYBODY);
      await state[verb](ref);
    },
    update(ref: Ref, phase: "running" | "tearingDown") {
      const stored = state.peek(ref);
      ok(stored);
      const metadata = { ...stored.metadata, phase, annotations: { note: "changed" } };
      return state.update({ metadata, protoSpec: stored.protoSpec, yamlSpec: "" });
    },
    failCommits: (error?: CodedError) => void (failure = error),
    [Symbol.asyncDispose]: () => state.close(),
  };
}

type Site = Awaited<ReturnType<typeof openCluster>>;

const REMOVALS: Record<string, (site: Site) => Promise<unknown>> = {
  "a teardown": (site) => site.remove(FIRST),
  "a destroy": (site) => site.remove(FIRST, "destroy"),
  "an update of the phase": (site) => site.update(FIRST, "tearingDown"),
  "a teardown behind another write": (site) =>
    Promise.all([site.update(FIRST, "running"), site.remove(FIRST)]),
  "the removal of a machine": (site) => site.remove(refOf(Link, FIRST.id)),
};

for (const [name, begin] of Object.entries(REMOVALS)) {
  Deno.test(`deletion protection keeps the last control plane during ${name}`, async () => {
    await using site = await openCluster();
    const refusals = () =>
      [LAST, refOf(Link, LAST.id)].map((ref) => rejects(site.remove(ref), REFUSAL));
    await Promise.all([begin(site), ...refusals()]);
    await Promise.all(refusals());
    strictEqual(peekResource(site.state, MachineSetNode, LAST.id)?.metadata.phase, "running");
  });
}

Deno.test("deletion protection counts neither a failed removal nor an ordinary write", async () => {
  await using site = await openCluster();
  site.failCommits(new CodedError("unavailable", "The store is down"));
  await rejects(site.remove(FIRST), { code: "unavailable" });
  site.failCommits();
  await Promise.all([site.update(FIRST, "running"), site.remove(LAST)]);
  strictEqual(peekResource(site.state, MachineSetNode, LAST.id)?.metadata.phase, "tearingDown");
});
