// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs change sets with the real policy, on a store that records its commits. @module */

import { create } from "@bufbuild/protobuf";
import { ok } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import type { AuditEvent } from "../../access/audit/event.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { StoredAccountSchema } from "../../proto/gen/batuta/account_pb.ts";
import type { ApplyChangesReply } from "../../proto/gen/batuta/change_set_pb.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import type { TalosApi } from "../../talos/api.ts";
import { createAuthorizer } from "../api/authorizer.ts";
import { createPolicy } from "../api/policy.ts";
import { grant } from "../api/testing_auth_server.ts";
import { CLUSTER, MACHINE, SET, WORKER } from "../api/testing_rules.ts";
import { createDecompressor } from "../api/compression/dictionary.ts";
import { ChangeHistory } from "./history/change_history.ts";
import { withRecording } from "./history/recording.ts";
import type { ConfigSources } from "../view/preview/configs.ts";
import { type ApplyOptions, createChangeSets } from "./change_sets.ts";
import { createChangePort } from "./port.ts";
import { put } from "./testing.ts";

export const VERSIONS = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };

export function cluster(id: string): Change {
  return put(Cluster, id, { spec: VERSIONS });
}

export function set(id: string, spec = {}): Change {
  return put(MachineSet, id, { spec, labels: WORKER });
}

export function node(id: string): Change {
  return put(MachineSetNode, MACHINE, { spec: {}, labels: { ...WORKER, [SET]: id } });
}

export function patch(id: string, data = "machine: {env: {A: b}}", labels = {}): Change {
  return put(ConfigPatch, id, { spec: { data }, labels: { [CLUSTER]: "a", ...labels } });
}

export const FIRST = [cluster("a"), set("a-one"), node("a-one"), patch("p")];

export function outcomesOf({ plan }: ApplyChangesReply): string {
  return plan?.resources.map(({ outcome }) => outcome).join() ?? "";
}

/** Change sets of the account "ci", which is an Operator of the cluster "a" unless it is an Admin. */
export async function start(role: "None" | "Admin" = "None") {
  const commits: number[] = [];
  const stored: string[] = [];
  const disk = { freeCommits: Infinity };
  const memory = openMemoryStore();
  const state = await openState({
    store: {
      ...memory,
      immediate: false,
      commit({ changes }) {
        if (disk.freeCommits-- <= 0) {
          return Promise.reject(new CodedError("unavailable", "The store is gone"));
        }
        stored.push(...changes.map(({ ref }) => `${ref.type.split(".")[0]}/${ref.id}`));
        return Promise.resolve(void commits.push(changes.length));
      },
    },
  });
  const spec = { version: "1.12.9", compatibleKubernetesVersions: ["1.34.1"] };
  await putResource(state, OfferedTalosVersion, { id: spec.version, spec });
  await enrol(state, "ci@example.org", role);
  await grant(state, ["ci@example.org", "Operator", "a"]);
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
  await authorizer.run(state, AbortSignal.abort());
  const events: AuditEvent[] = [];
  authorizer.recordTo((event) => events.push(event));
  const parts = { authorizer, state, types: CATALOGUE, decompressor: createDecompressor() };
  const book = new ChangeHistory(state, systemClock, 60_000);
  const recording = withRecording(createPolicy(parts), { ...parts, book });
  const hooks: { beforeWrite?: (id: string) => Promise<unknown> | undefined } = {};
  const policy: AccessPolicy = {
    ...recording,
    prepare: (_verb, { metadata }) => hooks.beforeWrite?.(metadata.id)?.then(() => {}),
  };
  const changeSets = createChangeSets({
    ...parts,
    policy,
    clock: systemClock,
    talos: {} as TalosApi,
    installImages: {} as ConfigSources["installImages"],
    patchText: ({ spec }) => spec.data,
  });
  const principal = authorizer.findPrincipal("ci@example.org");
  ok(principal);
  const caller = authorizer.callerFor(principal, "a test");
  const { signal } = new AbortController();
  return {
    state,
    events,
    book,
    commits,
    stored,
    disk,
    hooks,
    owners: (change: Change) => changeSets.owners([change], { caller, signal }).join(),
    port: createChangePort(authorizer, changeSets),
    actor: {
      account: create(StoredAccountSchema, { name: principal.identity, userId: principal.userId }),
      purpose: "a test",
      signal,
    },
    plan: (changes: Change[], { isDryRun = false } = {}) =>
      changeSets.plan(changes, { caller, signal, isDryRun }),
    apply: (changes: Change[], options: ApplyOptions & { signal?: AbortSignal } = {}) =>
      changeSets.apply(changes, { caller, signal: options.signal ?? signal }, options),
    async setFinalizers(type: ResourceType, id: string, finalizers: string[]) {
      const { metadata, protoSpec } = await state.get(refOf(type, id));
      await state.update({ metadata: { ...metadata, finalizers }, protoSpec, yamlSpec: "" });
    },
    [Symbol.asyncDispose]: () => state.close(),
  };
}
