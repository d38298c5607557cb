// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests write-only secrets on a running cluster, from their creation to their deletion. @module */

import { deepStrictEqual, doesNotMatch, match, ok, rejects } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { applyChanges, planChanges } from "../../cli/ctl/plan/change_set.ts";
import { formatPlan } from "../../cli/ctl/plan/print.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import { PreviewService } from "../../proto/gen/batuta/preview_pb.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { KubernetesManifestGroup } from "../../resources/kubernetes/manifests.ts";
import * as label from "../../resources/labels.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { put, remove } from "../../server/changes/testing.ts";
import { knownTokens } from "../../server/join/known_tokens.ts";
import { unzip } from "../../server/services/support/testing.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import type { Site } from "./site.ts";
import { objectText } from "./terraform_steps.ts";

const [FIRST, SECOND] = ["zq9wk4-first: 'value' $& #1", "zq9wk4-second-value"] as const;
const ANY_VALUE = /zq9wk4/;
const KEY = { cluster: CLUSTER, name: "token" };
const USES = {
  labels: { [label.LABEL_CLUSTER]: CLUSTER, [label.LABEL_MACHINE_SET]: `${CLUSTER}-workers` },
  annotations: { [label.ANNOTATION_SECRETS]: KEY.name },
};

/** `nodeAnnotations` is no field that redaction knows. */
const patch = (key: string) =>
  put(ConfigPatch, "uses", {
    ...USES,
    spec: { data: `machine: {nodeAnnotations: {${key}: a$(secret:token)z}}` },
  });

const manifest = put(KubernetesManifestGroup, "uses", {
  ...USES,
  spec: {
    mode: 1,
    data: "{apiVersion: v1, kind: ConfigMap, metadata: {name: uses}, data: {t: $(secret:token)}}",
  },
});

function untilDelivered(site: Site, value: string): Promise<void> {
  const { server: { state }, worker } = site;
  const versionOf = () =>
    String(peekResource(state, ClusterMachineConfig, worker.uuid)?.metadata.version);
  return site.until(
    "the worker and the cluster have the value",
    () =>
      worker.disk.config?.replaceAll("''", "'").includes(`a${value}z`) &&
      objectText(site, "ConfigMap/default/uses").includes(value) &&
      peekResource(state, ClusterMachineConfigStatus, worker.uuid)?.spec
          .clusterMachineConfigVersion === versionOf(),
  );
}

/** Everything that the server stores, except the two types that must hold the value. */
function storedText({ server: { state } }: Site): string {
  return state.kinds().filter(({ type }) =>
    type !== ConfigSecret.type && type !== ClusterMachineConfig.type
  ).flatMap((kind) => state.snapshot(kind)).map(({ wire }) => Buffer.from(wire).toString())
    .join("\n");
}

async function reportedText(site: Site): Promise<string> {
  const { channel, management } = site.admin;
  const bundle = await Array.fromAsync(management.getSupportBundle({ cluster: CLUSTER }));
  const files = await unzip(Buffer.concat(bundle.map(({ bundleData }) => bundleData)));
  const audit = await Array.fromAsync(management.readAuditLog({}));
  return [
    formatPlan(await planChanges(channel, [patch("renamed")]), "text"),
    (await createClient(PreviewService, channel).machineConfig({ machine: site.worker.uuid })).text,
    ...[...Object.values(files), ...audit.map(({ auditLog }) => auditLog)]
      .map((bytes) => Buffer.from(bytes).toString()),
  ].join("\n");
}

/** A secret reaches machines and Kubernetes, is rotated, and is never shown. */
export async function useSecret(site: Site): Promise<void> {
  const { ctl, admin: { channel }, worker } = site;
  const secrets = createClient(SecretService, channel);
  await rejects(applyChanges(channel, [patch("t")]), /the secret "token", which the cluster lacks/);
  deepStrictEqual((await ctl(`secret set ${CLUSTER} token`, `${FIRST}\n`)).code, 0);
  await applyChanges(channel, [patch("t"), manifest]);
  await untilDelivered(site, FIRST);
  const plan = await ctl(`secret set ${CLUSTER} token --dry-run`, SECOND);
  match(plan.out, /Applies the objects of uses[^]*^ +\+ +t: a\$\(secret:token@2\)z$/m);
  doesNotMatch(plan.out + plan.errors, ANY_VALUE);
  deepStrictEqual((await secrets.set({ ...KEY, value: SECOND })).version, 2);
  await untilDelivered(site, SECOND);
  await site.settle();

  const [stored, reported] = [storedText(site), await reportedText(site)];
  match(stored, /^- +t: a\$\(secret:token@1\)z\n\+ +t: a\$\(secret:token@2\)z$/m);
  match(reported, /^ +\+ +renamed: a\$\(secret:token@2\)z$/m);
  match(reported, /ConfigSecrets.*one\/token/);
  for (const text of [stored, reported]) doesNotMatch(text, ANY_VALUE);
  const masked = knownTokens(site.server.state, worker.uuid);
  ok(masked.includes(FIRST) && masked.includes(SECOND));
  match((await ctl("secret list")).out, /\none +token +2 .* ConfigPatches\/uses,/);

  const history = await ctl("history --search secret --diff");
  match(history.out, /updated by ci@[^]*?^-.*version: "1"\n\+.*version: "2"$/m);
  doesNotMatch(history.out, ANY_VALUE);
  match(
    (await ctl(`rollout undo change/${/^# (\d+)/.exec(history.out)?.[1]}`)).out,
    /is at version 3/,
  );
  await untilDelivered(site, FIRST);

  await rejects(secrets.delete(KEY), /is used by ConfigPatches.*uses, KubernetesManifestGroups/);
  await applyChanges(channel, [
    remove(ConfigPatch, "uses"),
    remove(KubernetesManifestGroup, "uses"),
  ]);
  await secrets.delete(KEY);
  await site.until(
    "the worker has lost the value",
    () => !ANY_VALUE.test(worker.disk.config ?? ""),
  );
  await site.settle();
  doesNotMatch(storedText(site), ANY_VALUE);
}
