// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { DiskEncryptionService } from "../../../proto/gen/batuta/disk_encryption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterDiskKey, KMSRefusal } from "../../../resources/encryption/kms.ts";
import { parseRecoveryKeys, seal } from "../../../resources/encryption/sealed_key.ts";
import { MachineReadmission, MachineRevocation } from "../../../resources/link/admission.ts";
import { LABEL_HARDWARE_UUID } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { outcomeOf, startAuthTestServer } from "../../api/testing_auth_server.ts";
import { deleteDiskKey, ensureRootKey, findClusterKey } from "./keys.ts";
import { createRecoveryKeyService } from "./recovery.ts";
import { KEY_ID, MACHINE, startTestKms } from "./testing.ts";

const DISK_KEY = new Uint8Array(32).fill(7);
const OTHER = "1d4f0c6e-0000-4000-8000-00000000000b";

type Kms = Awaited<ReturnType<typeof startTestKms>>;

async function sealed({ client }: Kms): Promise<Uint8Array> {
  return (await client.seal({ nodeUuid: MACHINE, data: DISK_KEY })).data;
}

async function unsealed({ client }: Kms, data: Uint8Array, nodeUuid = MACHINE): Promise<string> {
  return (await client.unseal({ nodeUuid, data })).data.toHex();
}

Deno.test("the KMS unseals without the cluster, seals only for members, and audits", async () => {
  await using kms = await startTestKms();
  const data = await sealed(kms);
  await removeResource(kms.state, ClusterMachine, MACHINE);
  await removeResource(kms.state, ClusterDiskKey, "one");
  strictEqual(await unsealed(kms, data, MACHINE.toUpperCase()), DISK_KEY.toHex());
  await rejects(sealed(kms), /belongs to no cluster/);
  deepStrictEqual(
    kms.events.map(({ type, resourceId, details }) => [type, resourceId, details?.[type]]),
    [
      ["management_access", MACHINE, {
        full_method_name: "/sidero.kms.KMSService/Seal",
        key_id: KEY_ID,
      }],
      ["management_access", MACHINE, {
        full_method_name: "/sidero.kms.KMSService/Unseal",
        key_id: KEY_ID,
      }],
      ["refusal", MACHINE, {
        full_method_name: "/sidero.kms.KMSService/Seal",
        reason: "the machine belongs to no cluster",
      }],
    ],
  );
});

Deno.test("the KMS unseals only the caller's own keys, and publishes a refusal", async () => {
  await using kms = await startTestKms();
  const key = findClusterKey(kms.state, KEY_ID);
  ok(key);
  const foreign = seal(key, OTHER, DISK_KEY);
  await rejects(unsealed(kms, foreign, OTHER), /does not name its machine/);
  await rejects(unsealed(kms, new Uint8Array(60)), /not sealed by a Batuta server/);
  await rejects(unsealed(kms, foreign), /was sealed for machine/);
  match(peekResource(kms.state, KMSRefusal, MACHINE)?.spec.reason ?? "", /was sealed for machine/);
  await unsealed(kms, seal(key, MACHINE, DISK_KEY));
  strictEqual(peekResource(kms.state, KMSRefusal, MACHINE), undefined);
});

Deno.test("the KMS serves a machine under another UUID only after that was confirmed", async () => {
  await using kms = await startTestKms();
  const data = await sealed(kms);
  await rejects(unsealed(kms, data, OTHER), /does not name its machine/);
  const labels = { [LABEL_HARDWARE_UUID]: OTHER };
  await putResource(kms.state, Link, { id: MACHINE, labels, spec: { nodePublicKey: "boot" } });
  strictEqual(await unsealed(kms, data, OTHER), DISK_KEY.toHex());
});

Deno.test("the KMS refuses revoked and unknown machines", async () => {
  await using kms = await startTestKms();
  const data = await sealed(kms);
  await putResource(kms.state, MachineRevocation, { id: MACHINE, spec: {} });
  await rejects(unsealed(kms, data), /revoked/);
  await removeResource(kms.state, MachineRevocation, MACHINE);
  await removeResource(kms.state, Machine, MACHINE);
  await rejects(unsealed(kms, data), /no admitted machine/);
});

Deno.test("a quarantined machine unseals only after a readmission, and never seals", async () => {
  await using kms = await startTestKms({ quarantinedMachineAt: () => MACHINE });
  const data = await sealed(kms);
  await removeResource(kms.state, Machine, MACHINE);
  await rejects(unsealed(kms, data), /has not proved its identity/);
  strictEqual(peekResource(kms.state, KMSRefusal, MACHINE), undefined);
  await putResource(kms.state, MachineReadmission, { id: MACHINE, spec: {} });
  strictEqual(await unsealed(kms, data), DISK_KEY.toHex());
  await rejects(sealed(kms), /belongs to no cluster/);
});

Deno.test("a deleted key unseals again with its recovery key, or in a restored cluster", async () => {
  await using kms = await startTestKms();
  const [data, key] = [await sealed(kms), findClusterKey(kms.state, KEY_ID)];
  ok(key);
  await deleteDiskKey(kms.state, KEY_ID, "one");
  await removeResource(kms.state, ClusterDiskKey, "one");
  await rejects(unsealed(kms, data), /was deleted with cluster "one"/);
  await putResource(kms.state, ClusterUUID, { id: "restored", spec: { uuid: KEY_ID } });
  strictEqual(await unsealed(kms, data), DISK_KEY.toHex());
  await using another = await startTestKms({ recoveryKeys: [key] });
  strictEqual(await unsealed(another, data), DISK_KEY.toHex());
  await rejects(unsealed(kms, await sealed(another)), /belongs to another server/);
});

Deno.test("the KMS limits the calls of one machine", async () => {
  await using kms = await startTestKms({ clock: { ...systemClock, nowMs: () => 0 } });
  const outcomes = [];
  for (let call = 0; call < 257; call++) outcomes.push(await outcomeOf(sealed(kms)));
  deepStrictEqual(outcomes.slice(-2), ["ok", "resourceExhausted"]);
});

Deno.test("only an Admin of the server gets a recovery key, and that is audited", async () => {
  await using server = startAuthTestServer({
    extend: (policy, parts) => ({ policy, services: [createRecoveryKeyService(parts)] }),
  });
  const { state, events } = server;
  const [admin, ann] = [await server.as("admin", "Admin"), await server.as("ann", "Operator")];
  const get = ({ channel }: typeof admin, cluster: string) =>
    createClient(DiskEncryptionService, channel).getRecoveryKey({ cluster });
  await putResource(state, Cluster, { id: "one", spec: { features: { diskEncryption: true } } });
  await putResource(state, ClusterDiskKey, { id: "one", spec: { keyId: KEY_ID } });
  await rejects(get(admin, "one"), /kms.enabled was never set/);
  await ensureRootKey(state);
  strictEqual(await outcomeOf(get(ann, "one")), "permissionDenied");
  await rejects(get(admin, "two"), /does not exist/);
  await putResource(state, ClusterUUID, { id: "plain", spec: { uuid: OTHER } });
  await rejects(get(admin, "plain"), /its disks are not encrypted/);
  await putResource(state, Machine, { id: MACHINE, spec: {} });
  await rejects(get(admin, MACHINE), /UUID of a machine/);
  const { recoveryKey } = await get(admin, "one");
  deepStrictEqual(parseRecoveryKeys(recoveryKey, "key"), [findClusterKey(state, KEY_ID)]);
  strictEqual((await get(admin, KEY_ID)).recoveryKey, recoveryKey);
  const audited = events.filter(({ type }) => type === "management_access");
  deepStrictEqual(audited.map(({ cluster }) => cluster), ["one", KEY_ID]);
  ok(!JSON.stringify(audited.map(({ details }) => details)).includes(recoveryKey.slice(-40)));
});
