// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import type { Resource } from "../../lib/cosi/resource.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { KMS_STATUS_ID, KMSStatus } from "../../resources/encryption/kms.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_JOIN_TRANSPORT,
  LABEL_CLUSTER,
} from "../../resources/labels.ts";
import type { RuleContext } from "../../resources/rules.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { checkDiskEncryption } from "../../resources/cluster/encryption_rules.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";

const KMS = fakeResource(KMSStatus, KMS_STATUS_ID, {});
const IMPORTING = { [ANNOTATION_IMPORT_IN_PROGRESS]: "" };

/** @param was The stored feature; `undefined` for a new cluster. */
function refusalOf(
  was: boolean | undefined,
  is: boolean,
  others: readonly Pick<Resource<typeof Cluster>, "metadata">[],
  annotations = {},
  storedAnnotations = annotations,
): string {
  const clusterWith = (diskEncryption: boolean, annotations: Record<string, string>) =>
    fakeResource(Cluster, "one", { talosVersion: "1.12.10", features: { diskEncryption } }, {
      annotations,
    });
  const list = ({ type }: { type: string }, labels: Record<string, string> = {}) =>
    others.filter(({ metadata }) =>
      metadata.type === type && metadata.labels[LABEL_CLUSTER] === labels[LABEL_CLUSTER]
    );
  const context = { list, find: (type: { type: string }) => list(type)[0] };
  const stored = was === undefined ? undefined : clusterWith(was, storedAnnotations);
  let refusal = "";
  checkDiskEncryption(
    { ...clusterWith(is, annotations), verb: stored ? "update" : "create", stored },
    (_field, rule) => void (refusal = rule),
    context as unknown as RuleContext,
  );
  return refusal;
}

Deno.test("checkDiskEncryption() refuses a switch only while the cluster has machines", () => {
  for (const type of [MachineSetNode, ClusterMachine]) {
    const of = (cluster: string) => [
      KMS,
      fakeResource(type, "machine", {}, { labels: { [LABEL_CLUSTER]: cluster } }),
    ];
    match(refusalOf(false, true, of("one")), /cannot be switched on .* cannot encrypt/);
    match(refusalOf(true, false, of("one")), /cannot be switched off .* cannot decrypt/);
    for (const same of [true, false]) {
      strictEqual(refusalOf(same, same, of("one")), "");
      strictEqual(refusalOf(!same, same, of("two")), "");
    }
  }
});

Deno.test("checkDiskEncryption() refuses an imported cluster before its machines are stored", () => {
  match(refusalOf(undefined, true, [KMS], IMPORTING), /cannot be switched on/);
  match(refusalOf(false, true, [KMS], IMPORTING), /cannot be switched on/);
  strictEqual(refusalOf(undefined, false, [KMS], IMPORTING), "");
  strictEqual(refusalOf(undefined, true, [KMS]), "");
});

Deno.test("checkDiskEncryption() needs a KMS that locked machines can reach", () => {
  match(refusalOf(undefined, true, []), /needs kms.enabled/);
  const untrusted = fakeResource(KMSStatus, KMS_STATUS_ID, { problem: "the CA is private" });
  match(refusalOf(undefined, true, [untrusted]), /unable to boot: the CA is private/);
});

Deno.test("checkDiskEncryption() needs and keeps plaintext, unless the certificate is public", () => {
  const plaintext = { [ANNOTATION_JOIN_TRANSPORT]: "plaintext" };
  const own = [fakeResource(KMSStatus, KMS_STATUS_ID, { needsPlaintextJoin: true })];
  match(refusalOf(undefined, true, own), /--join-transport plaintext.*node token unencrypted/);
  strictEqual(refusalOf(undefined, true, own, plaintext), "");
  match(refusalOf(true, true, own, {}, plaintext), /unable to boot/);
  strictEqual(refusalOf(false, false, own, {}, plaintext), "");
  strictEqual(refusalOf(true, true, [KMS], {}, plaintext), "");
});
