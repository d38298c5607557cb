// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { draftOf, newMetadata, peekResource, putResource } from "../../lib/cosi/typed.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterTemplateRecord } from "../../resources/cluster/handover.ts";
import { withEndpoint } from "../../resources/cluster/own_endpoint.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { RiskAcknowledgement, verdictWordOf } from "../../resources/risk/risk.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import type { TalosApi } from "../../talos/api.ts";
import { createAuthorizer } from "../api/authorizer.ts";
import { createDecompressor } from "../api/compression/dictionary.ts";
import { createPolicy } from "../api/policy.ts";
import type { ConfigSources } from "../view/preview/configs.ts";
import { createChangeSets } from "./change_sets.ts";
import { put, remove } from "./testing.ts";
import { withWriteRisks } from "./write_risks.ts";
import { writeAsClient } from "./writer.ts";

const spec = { talosVersion: "1.12.9", kubernetesVersion: "1.34.1" };
const CHECKS = { "batuta.altlinux.org/health-checks": "longhorn" };
const TYPO = { "batuta.altlinux.org/health-check": "longhorn" };
const OMNICTL = "grpc-go/1.80.0";

/** A server with the cluster "a" at version 1. */
async function start(annotations: Record<string, string> = CHECKS) {
  const state = createState({ store: openMemoryStore() }, []);
  const offer = { version: "1.12.9", compatibleKubernetesVersions: ["1.34.1"] };
  await putResource(state, OfferedTalosVersion, { id: offer.version, spec: offer });
  await putResource(state, Cluster, { id: "a", spec, annotations });
  await enrol(state, "ci@example.org", "Operator");
  const authorizer = createAuthorizer(CATALOGUE, { mode: "accounts" });
  await authorizer.run(state, AbortSignal.abort());
  const principal = authorizer.findPrincipal("ci@example.org");
  ok(principal);
  const parts = { authorizer, state, types: CATALOGUE, decompressor: createDecompressor() };
  const unused = {
    talos: {} as TalosApi,
    installImages: {} as ConfigSources["installImages"],
    patchText: () => "",
  };
  const sets = createChangeSets({
    ...parts,
    ...unused,
    policy: createPolicy(parts),
    clock: systemClock,
  });
  const { signal } = new AbortController();
  const policy = withWriteRisks(
    createPolicy(parts),
    state,
    (change, caller) => sets.preview([change], { caller, signal }),
  );
  return {
    state,
    stored: () => ({ ...peekResource(state, Cluster, "a")?.metadata.annotations }),
    /** Returns the risks and the refusals. */
    async apply(changes: Change[], force = false): Promise<string> {
      const { plan } = await sets.apply(changes, {
        caller: authorizer.callerFor(principal, "batuta"),
        signal,
      }, { force });
      const { risks = [], problems = [] } = plan?.preview ?? {};
      return [
        ...risks.map(({ verdict, message }) => `${verdictWordOf(verdict)}: ${message}`),
        ...problems.map(({ text }) => text),
      ].join();
    },
    update: (agent: string, annotations: Readonly<Record<string, string>>) =>
      writeAsClient(
        { state, policy, caller: authorizer.callerFor(principal, agent) },
        "update",
        draftOf(Cluster, { ...newMetadata(Cluster, "a"), version: 1 }, { spec, annotations }),
      ),
  };
}

Deno.test("a file that omits a setting is held, also with force", async () => {
  for (const force of [false, true]) {
    const { apply, stored } = await start();
    const file = [put(Cluster, "a", { spec })];
    match(
      await apply(file, force),
      /^unacknowledged: Clusters\/a: .*health-checks: "longhorn"/,
    );
    deepStrictEqual(stored(), CHECKS);
  }
});

Deno.test("an edit removes a setting without a risk, and its own template with a warning", async () => {
  const [edited, synced] = [await start(), await start()];
  const edit = put(Cluster, "a", { spec }, 1);
  strictEqual(await edited.apply([edit]), "");
  const entries = [{ type: Cluster.type, id: "a", annotations: Object.keys(CHECKS) }];
  await putResource(synced.state, ClusterTemplateRecord, { id: "a", spec: { entries } });
  match(
    await synced.apply([edit, remove(ClusterTemplateRecord, "a")]),
    /^warning: .*health-checks/,
  );
  deepStrictEqual([edited.stored(), synced.stored()], [{}, {}]);
});

Deno.test("omnictl removes a setting only after an acknowledgement", async () => {
  const { state, update, stored } = await start();
  const refusal = String(await update(OMNICTL, {}).catch(String));
  deepStrictEqual(stored(), CHECKS);
  const id = /rollout approve ([\w-]+)/.exec(refusal)?.[1] ?? "";
  await putResource(state, RiskAcknowledgement, { id, labels: { [LABEL_CLUSTER]: "a" }, spec: {} });
  await update(OMNICTL, {});
  deepStrictEqual(stored(), {});
});

Deno.test("ctl and the web interface remove a setting at once", async () => {
  for (const agent of ["batuta", "Mozilla/5.0"]) {
    const { update, stored } = await start();
    await update(agent, {});
    deepStrictEqual(stored(), {}, agent);
  }
});

Deno.test("an unreachable endpoint is refused also without a plan", async () => {
  const own = { "batuta.altlinux.org/endpoint": "https://127.0.0.1:1" };
  const { state, update, apply, stored } = await start(own);
  await putResource(state, ClusterBootstrapStatus, { id: "a", spec: { bootstrapped: true } });
  const annotations = withEndpoint(own, "", "https://127.0.0.1:2");
  for (const agent of [OMNICTL, "batuta"]) {
    await rejects(update(agent, annotations), /neither a VIP/);
  }
  match(await apply([put(Cluster, "a", { spec, annotations })], true), /^unacknowledged/);
  deepStrictEqual(stored(), own);
});

Deno.test("a new misspelled setting is refused, and a stored one blocks nothing", async () => {
  await rejects((await start({})).update(OMNICTL, TYPO), /did you mean ".*health-checks"/);
  const file = put(Cluster, "a", { spec, annotations: TYPO });
  match(await (await start({})).apply([file]), /did you mean/);
  const { update, stored } = await start(TYPO);
  await update(OMNICTL, { ...TYPO, ...CHECKS });
  deepStrictEqual(stored(), { ...TYPO, ...CHECKS });
});
