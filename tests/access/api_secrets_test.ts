// SPDX-License-Identifier: AGPL-3.0-or-later

// Reads everything that the API of a populated server returns, and checks that no secret leaks.

import { deepStrictEqual, ok } from "node:assert/strict";
import { parse } from "yaml";
import { codeOf } from "../../lib/base/errors.ts";
import type { Kind, ResourceType } from "../../lib/cosi/resource.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { Config, ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { NodeUniqueToken } from "../../resources/link/link.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { type Channel, createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { startLab } from "../support/lab_server.ts";
import { describeRef } from "../../lib/cosi/state/rules.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { grant, startAuthTestServer } from "../../server/api/testing_auth_server.ts";
import { unzip } from "../../server/services/support/testing.ts";

/** A secret that must not appear anywhere except in the resource types of `allowedIn`. */
interface Needle {
  readonly what: string;
  readonly text: string;
  readonly allowedIn: readonly string[];
}

/** Text that the server returned or logged, and its origin. */
interface Given {
  readonly where: string;
  readonly text: string;
}

/** Keys of documents whose values are secret. */
const SECRET_KEYS = /^(key|token|secret|.*secret|bootstraptoken|trustdinfo)$/i;

/** The secret strings of a document, whatever its shape. */
function secretsIn(value: unknown, key = ""): string[] {
  if (typeof value === "string") return SECRET_KEYS.test(key) && value.length >= 8 ? [value] : [];
  if (typeof value !== "object" || value === null) return [];
  if (Array.isArray(value)) return value.flatMap((item) => secretsIn(item, key));
  return Object.entries(value).flatMap(([name, item]) => secretsIn(item, name));
}

/** The encodings in which a secret could leak: plain, base64, hex, and base64-decoded. */
function spellings(secret: string): string[] {
  const bytes = new TextEncoder().encode(secret);
  const found = [secret, bytes.toBase64().replace(/=+$/, "").slice(0, -1), bytes.toHex()];
  try {
    const inner = Uint8Array.fromBase64(secret.trim());
    const text = new TextDecoder().decode(inner);
    found.push(inner.toHex());
    const pem = /-----BEGIN [^-]*KEY-----\n([^\n]+)/.exec(text)?.[1];
    if (pem !== undefined) found.push(pem);
  } catch {
    // The secret is not base64.
  }
  return found.filter((text) => text.length >= 8);
}

async function listAll(state: State, kind: Kind): Promise<readonly RawResource[]> {
  try {
    return await state.list(kind);
  } catch (error) {
    if (codeOf(error) === "permissionDenied") return [];
    throw error;
  }
}

async function listEverything(state: State): Promise<RawResource[]> {
  const kinds: readonly Kind[] = [
    ...CATALOGUE.map(({ namespace, type }) => ({ namespace, type })),
    { namespace: "talos-mirror-types", type: "ResourceDefinitions.meta.cosi.dev" },
  ];
  const resources: RawResource[] = [];
  for (const kind of kinds) resources.push(...await listAll(state, kind));
  return resources;
}

function asGiven({ metadata, wire, protoSpec, yamlSpec }: RawResource): Given {
  const text = `${new TextDecoder("latin1").decode(wire)}\n${yamlSpec}\n${protoSpec.toHex()}`;
  return { where: `${metadata.type} ${metadata.id}`, text };
}

/** Serves the same resources, the hidden ones too, with accounts, and reads them with every role. */
async function readWithEveryRole(
  resources: readonly RawResource[],
  needles: readonly Needle[],
): Promise<void> {
  const distinct = new Map(resources.map((each) => [describeRef(each.metadata), each]));
  await using server = startAuthTestServer({ resources: distinct.values() });
  const [provider, patch] = ["secret of a provider", "password in a patch"];
  await putResource(server.state, ProviderJoinConfig, {
    id: "other",
    spec: { joinToken: provider },
  });
  await putResource(server.state, ConfigPatch, {
    id: "p",
    spec: { data: patch },
    labels: { [LABEL_CLUSTER]: "lab" },
  });
  await grant(server.state, ["lab-reader", "Reader", "lab"], ["lab-admin", "Admin", "lab"], [
    "neighbour",
    "Admin",
    "other",
  ]);
  const all = [...needles, ...[provider, patch].map((text) => ({ what: text, text }))];
  const callers: readonly [name: string, role: Role, secrets: string[]][] = [
    ["none", "None", []],
    ["infra-provider:p", "InfraProvider", []],
    ["neighbour", "None", []],
    ["lab-reader", "None", []],
    ["lab-admin", "None", [patch]],
    ["reader", "Reader", []],
    ["auditor", "Auditor", []],
    ["operator", "Operator", ["join token", patch]],
    ["admin", "Admin", ["join token", provider, patch]],
  ];
  const seen = new Map<string, Set<string>>();
  for (const [name, role, secrets] of callers) {
    const given = (await listEverything((await server.as(name, role)).state)).map(asGiven);
    const haystack = given.map(({ text }) => text).join("\n");
    const found = all.filter(({ text }) => haystack.includes(text)).map(({ what }) => what);
    deepStrictEqual(new Set(found), new Set(secrets), `${name} reads: ${found}`);
    seen.set(name, new Set(given.map(({ where }) => where)));
  }
  deepStrictEqual(seen.get("neighbour"), seen.get("none"));
  // A cluster's Reader must see every resource that controllers write for that cluster.
  const missed = [...seen.get("reader") ?? []].filter((where) =>
    /^Cluster| lab\b/.test(where) && !seen.get("lab-reader")?.has(where)
  );
  deepStrictEqual(missed, []);
}

/** Reads everything that the API returns to clients. */
async function readApi(endpoint: string): Promise<{ given: Given[]; resources: RawResource[] }> {
  const port = Number(new URL(endpoint).port);
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "lab",
  });
  try {
    const resources = await listEverything(createRemoteState(channel));
    const given = resources.map(asGiven);
    given.push(...await readManagement(channel));
    for (const path of ["/metrics", "/readyz", "/healthz"]) {
      given.push({ where: path, text: await (await fetch(`${endpoint}${path}`)).text() });
    }
    return { given, resources };
  } finally {
    channel.close();
  }
}

/** The support bundle, and the audit log after a call that returns a join token. */
async function readManagement(channel: Channel): Promise<Given[]> {
  const client = createClient(ManagementService, channel);
  await client.getMachineJoinConfig({});
  const replies = await Array.fromAsync(client.getSupportBundle({ cluster: "lab" }));
  const files = Object.entries(await unzip(replies.at(-1)?.bundleData ?? new Uint8Array()));
  ok(files.some(([name]) => /^machines.*config.yaml$/.test(name)), "the bundle has configurations");
  const events = await Array.fromAsync(
    client.readAuditLog({}),
    ({ auditLog }) => ["the audit log", auditLog] as const,
  );
  return [...files, ...events].map(([where, bytes]) => ({
    where,
    text: new TextDecoder().decode(bytes),
  }));
}

function document(text: Uint8Array | string): unknown {
  return parse(typeof text === "string" ? text : new TextDecoder().decode(text));
}

/** Reads the secrets and all resources from the state store. */
async function readSecrets(
  directory: string,
): Promise<{ needles: Needle[]; stored: RawResource[] }> {
  const key = Uint8Array.fromBase64((await Deno.readTextFile(`${directory}/state.key`)).trim());
  const store = await openSqliteStore({
    path: `${directory}/state.sqlite`,
    keys: { current: key },
  });
  const state = await openState({ store });
  const needles: Needle[] = [];
  const add = (what: string, secrets: readonly string[], allowedIn: readonly string[] = []) => {
    ok(secrets.length > 0, `no ${what} in the state: the test would prove nothing`);
    for (const text of secrets.flatMap(spellings)) needles.push({ what, text, allowedIn });
  };
  const all = async <T extends ResourceType>(type: T) =>
    (await state.list(type)).map((raw) => ({ raw, spec: raw.decode<T["schema"]>(type.schema) }));
  try {
    add("private key of the server", (await all(Config)).map(({ spec }) => spec.privateKey));
    add(
      "join token",
      (await all(JoinToken)).map(({ raw }) => raw.metadata.id),
      [
        "ConnectionParams",
        "DefaultJoinTokens",
        "JoinTokens",
        "JoinTokenStatuses",
        "JoinTokenUsages",
      ].map((name) => `${name}.omni.sidero.dev`),
    );
    add("node token", (await all(NodeUniqueToken)).map(({ spec }) => spec.token));
    add(
      "key of a cluster",
      (await all(ClusterSecret)).flatMap(({ spec }) => secretsIn(document(spec.data))),
    );
    add("key of the Talos API", (await all(TalosConfig)).map(({ spec }) => spec.key));
    return { needles, stored: await listEverything(state) };
  } finally {
    await state.close();
  }
}

Deno.test("the API of a populated server leaks no secret in any encoding, to any role", async () => {
  const directory = await Deno.makeTempDir();
  try {
    let given: Given[];
    let resources: RawResource[];
    {
      await using lab = await startLab(["--state", directory, "--log-level", "debug"]);
      await lab.waitFor('cluster "lab" is running', 120_000);
      ({ given, resources } = await readApi(lab.endpoint));
      given.push({ where: "the log", text: lab.log() });
    }
    const { needles, stored } = await readSecrets(directory);
    ok(given.length > 250, `only ${given.length} texts`);
    const found = needles.flatMap(({ what, text, allowedIn }) =>
      given.filter(({ where, text: haystack }) =>
        haystack.includes(text) && !allowedIn.includes(where.split(" ")[0] ?? "")
      ).map(({ where }) => `${what} in ${where}`)
    );
    deepStrictEqual([...new Set(found)], []);
    // Prove that the search works: it must find a secret in a resource that is allowed to show it.
    const shown = needles.some(({ text, allowedIn }) =>
      given.some(({ where, text: haystack }) =>
        allowedIn.includes(where.split(" ")[0] ?? "") && haystack.includes(text)
      )
    );
    ok(shown, "the default join token is in ConnectionParams");
    await readWithEveryRole([...stored, ...resources], needles);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
