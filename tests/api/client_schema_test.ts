// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Compares our types, field numbers and methods with the sources of Omni's client, in the releases
// that the Go modules of omnictl pin. BATUTA_TEST_OMNI_CLIENT names the folder of a further release.

import { deepStrictEqual, ok } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  createFileRegistry,
  type DescField,
  type DescMessage,
  fromBinary,
  type Registry,
} from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { writableAccess } from "../../resources/access.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { isMeantForServer } from "../../resources/ignored_writes.ts";
import { hasProgram } from "../support/lab_server.ts";

const MODULE = "github.com/siderolabs/omni/client";
const GO_MODULES = fileURLToPath(new URL("../support/go/", import.meta.url));
const BUF = "npm:@bufbuild/buf@1.75.0/buf";

/** Types that the server does not know. Writes are refused, and reads find nothing. */
const REFUSED_TYPES: readonly string[] = [
  "ClusterSecretsStatuses.omni.sidero.dev",
  "DryRunStatuses.omni.sidero.dev",
  "MachineOperationStatuses.omni.sidero.dev",
  "RotateEtcdCAs.omni.sidero.dev",
  "VersionContract.omni.sidero.dev",
  "VersionContracts.omni.sidero.dev",
];

/** The fields that the server leaves unset, by message. No client may be able to write them. */
const UNREPORTED: Readonly<Record<string, string>> = {
  "management.InstallationMediaURLResponse": "expires_at",
  "specs.ClusterBootstrapStatusSpec": "last_bootstrap_attempt",
  "specs.ClusterConfigVersionSpec": "initial_version",
  "specs.ClusterMachineConfigStatusSpec": "config_try cordoned_node version_contract",
  "specs.ClusterMachineStatusSpec": "kubernetes_enabled version_contract etcd_enabled",
  "specs.ClusterMachineTalosVersionSpec": "accepted_ids",
  "specs.ClusterPermissionsSpec": "can_power_virtual_machines",
  "specs.ClusterSecretsRotationStatusSpec": "pause_reason",
  "specs.FeaturesConfigSpec": "image_factory_requires_auth secondary_image_factory_requires_auth",
  "specs.KubernetesUpgradeStatusSpec": "pause_reason",
  "specs.MachineConfigDiffSpec": "from_install_image to_install_image",
  "specs.MachineConfigGenOptionsSpec": "install_disk talos_version accepted_ids talos_installed",
  "specs.MachinePendingUpdatesSpec.Upgrade": "from_image_factory_host to_image_factory_host",
  "specs.MachineSetStatusSpec": "kubernetes_enabled etcd_enabled",
  "specs.MachineStatusSpec.HardwareStatus": "memory_total_bytes",
  "specs.PermissionsSpec": "can_access_internals",
  "specs.SchematicConfigurationSpec": "accepted_ids",
  "specs.SiderolinkSpec": "talos_version preshared_key_supported",
  "specs.TalosUpgradeStatusSpec": "pause_reason",
};

/** Fields that have kept their earlier name here. */
const RENAMED: readonly string[] = ["installation_media_kind"];

async function run(program: string, args: string[], cwd: string): Promise<Uint8Array> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args, cwd }).output();
  ok(success, new TextDecoder().decode(stderr));
  return stdout;
}

async function download(folder: string): Promise<string> {
  const reply = await run("go", ["mod", "download", "-json", MODULE], join(GO_MODULES, folder));
  return JSON.parse(new TextDecoder().decode(reply)).Dir;
}

async function readProtos(client: string): Promise<Registry> {
  const buf = ["run", "-A", "--no-lock", "--no-config", BUF];
  const build = ["build", "--path", "omni/specs", "--path", "omni/management", "-o", "-"];
  const bytes = await run(Deno.execPath(), [...buf, ...build], join(client, "api"));
  return createFileRegistry(fromBinary(FileDescriptorSetSchema, bytes));
}

interface ClientType {
  readonly type: string;
  /** Absent if the file of the type names none. */
  readonly spec: string | undefined;
  readonly isWrittenByUsers: boolean;
}

/** Each Go file declares one type, and `common.go` lists those that users write. */
function readTypes(client: string): ClientType[] {
  const root = join(client, "pkg/omni/resources");
  const ofUsers = Deno.readTextFileSync(join(root, "common/common.go"));
  return readdirSync(root, { recursive: true, encoding: "utf8" })
    .filter((file) => /(?<!_test)\.go$/.test(file))
    .flatMap((file) => {
      const text = Deno.readTextFileSync(join(root, file));
      const spec = /protobuf\.ResourceSpec\[specs\.(\w+)/.exec(text)?.[1];
      return [
        ...text.matchAll(/(\w+Type) +(?:resource\.Type )?= (?:resource\.Type\()?"(\w+\.[\w.]+)"/g),
      ]
        .map(([, constant, type = ""]) => ({
          type,
          spec,
          isWrittenByUsers: ofUsers.includes(`.${constant},`),
        }));
    });
}

function wireTypeOf(field: DescField): string {
  const item = field.message ? "message" : field.enum ? "enum" : field.scalar;
  return `${field.name} as ${field.fieldKind} of ${item}`;
}

function compareMessages(theirs: DescMessage, ours: DescMessage, isWritten: boolean): string[] {
  if (theirs.typeName.startsWith("google.")) return [];
  const unreported = isWritten ? [] : UNREPORTED[theirs.typeName]?.split(" ") ?? [];
  return theirs.fields.flatMap((field) => {
    const name = `${theirs.typeName}.${field.name} = ${field.number}`;
    const own = ours.fields.find(({ number }) => number === field.number);
    if (own === undefined) return unreported.includes(field.name) ? [] : `${name} is missing`;
    if (wireTypeOf(own) !== wireTypeOf(field) && !RENAMED.includes(field.name)) {
      return `${name} is ${wireTypeOf(own)} here`;
    }
    if (field.message === theirs) return [];
    if (field.message && own.message) return compareMessages(field.message, own.message, isWritten);
    return (isWritten && field.enum?.values || []).filter(({ number }) => !own.enum?.value[number])
      .map((value) => `${name} lacks the value ${value.name}`);
  });
}

function compareType({ type, spec, isWrittenByUsers }: ClientType, protos: Registry): string[] {
  const ours = CATALOGUE.find((each) => each.type === type);
  if (ours === undefined) {
    const isRefused = REFUSED_TYPES.includes(type) &&
      isMeantForServer({ namespace: "default", type });
    return isRefused ? [] : [`${type} is neither served nor listed as refused`];
  }
  const isWritten = writableAccess(ours.access) !== undefined;
  if (isWrittenByUsers && !isWritten) return [`${type} is not writable`];
  // A type that stays empty or hidden has no field that a client could miss.
  if (spec === undefined || ours.writer === "nobody" || ours.access === "hidden") return [];
  const theirs = protos.getMessage(`specs.${spec}`);
  return theirs ? compareMessages(theirs, ours.schema, isWritten) : [`${type} has no message`];
}

function compareMethods(protos: Registry): string[] {
  const methods = protos.getService(ManagementService.typeName)?.methods ?? [];
  ok(methods.length > 20);
  return methods.flatMap(({ name, methodKind, input, output }) => {
    const ours = ManagementService.methods.find((each) => each.name === name);
    if (ours?.methodKind !== methodKind) return `the method ${name} is missing`;
    return [
      ...compareMessages(input, ours.input, true),
      ...compareMessages(output, ours.output, false),
    ];
  });
}

Deno.test("every type, field and method of Omni's client is served or listed (needs go)", {
  ignore: !hasProgram("go", "version"),
}, async (t) => {
  const clients = [Deno.env.get("BATUTA_TEST_OMNI_CLIENT") || []].flat();
  for (const folder of readdirSync(GO_MODULES).filter((name) => name.startsWith("omnictl"))) {
    clients.push(await download(folder));
  }
  for (const client of clients) {
    await t.step(client.replace(/.*@/, ""), async () => {
      const [types, protos] = [readTypes(client), await readProtos(client)];
      ok(types.length > 120 && types.filter((each) => each.isWrittenByUsers).length > 20);
      const faults = [
        ...types.flatMap((type) => compareType(type, protos)),
        ...compareMethods(protos),
      ];
      deepStrictEqual([...new Set(faults)], []);
    });
  }
});
