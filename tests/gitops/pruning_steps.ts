// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests that a manifest group deletes a Namespace only after an acknowledgement. @module */

import { equal, match, ok } from "node:assert/strict";
import { planChanges } from "../../cli/ctl/plan/change_set.ts";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import {
  KubernetesManifestGroup as Group,
  KubernetesManifestGroupStatus,
} from "../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { put } from "../../server/changes/testing.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import type { Site } from "./site.ts";
import { objectText } from "./terraform_steps.ts";

function content(data: string) {
  return { labels: { [LABEL_CLUSTER]: CLUSTER }, spec: { mode: 1, data } };
}

/** The controller holds back an emptied group that no plan has checked, as `omnictl` writes it. */
export async function holdPruning(site: Site): Promise<void> {
  const { ctl, server: { state }, admin } = site;
  const hasNamespace = () => /"data"/.test(objectText(site, "Namespace//data"));
  const objectsOf = () => peekResource(state, KubernetesManifestGroupStatus, "app")?.spec.objects;
  await putResource(state, Group, {
    id: "app",
    ...content("{apiVersion: v1, kind: Namespace, metadata: {name: data}}"),
  });
  await site.until("the namespace is applied", () => objectsOf()?.[0]?.state === "applied");
  const [risk] =
    (await planChanges(admin.channel, [put(Group, "app", content(""))])).preview?.risks ?? [];
  match(risk?.message ?? "", /would delete all its objects: Namespace\/data/);

  await putResource(state, Group, { id: "app", ...content("") });
  await site.until(
    "the same risk is pending",
    () => peekResource(state, ClusterRiskStatus, CLUSTER)?.spec.risks[0]?.id === risk?.id,
  );
  match((await ctl("cluster status --timeout 1s")).errors, /manifest group app: .*rollout approve/);
  ok(hasNamespace());

  equal((await ctl(`rollout approve ${risk?.id}`)).code, 0);
  await site.until("the namespace is deleted", () => !hasNamespace());
  await site.until(
    "the acknowledgement is used up",
    () => listResources(state, RiskAcknowledgement).length === 0,
  );
  await removeResource(state, Group, "app");
}
