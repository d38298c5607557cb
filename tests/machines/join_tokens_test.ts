// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests that join tokens managed through the API take effect on the join port.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { formatError } from "../../lib/base/errors.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { createResource, findResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { generateKey } from "../../link/wireguard/keys.ts";
import { JoinTokenStatusSpec_State as TokenState } from "../../proto/gen/omni/specs_pb.ts";
import { ProvisionService } from "../../proto/gen/siderolink/link_pb.ts";
import {
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_MAX_USES,
  ANNOTATION_USES,
} from "../../resources/labels.ts";
import { ConnectionParam, MachineJoinConfig } from "../../resources/link/join_config.ts";
import {
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
  JoinTokenUsage,
} from "../../resources/link/join_token.ts";
import {
  JoinRefusal,
  MachineReadmission,
  MachineRevocation,
} from "../../resources/link/admission.ts";
import { hasRevokedKey, Link } from "../../resources/link/link.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { defaultToken } from "../../server/join/tokens.ts";
import { encodeJoinToken, INFRA_PROVIDER_KEY } from "../../talos/config/join_token.ts";
import { within } from "../support/server_process.ts";
import { startCluster, startSecuredSite } from "../support/secured_cluster.ts";
import { type Secured, startSecured } from "../support/secured_server.ts";

const SECRET = "a-secret-of-more-than-32-characters";

/** Sends a join request. Returns "in" if the machine is admitted, or else the error. */
async function join(
  { provisionPort: port }: Secured,
  joinToken: string,
  nodeUuid: string = crypto.randomUUID(),
  nodePublicKey = generateKey().publicKey,
): Promise<string> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "server",
  });
  return await createClient(ProvisionService, channel).provision({
    nodeUuid,
    nodePublicKey,
    joinToken,
  })
    .then(() => "in", formatError).finally(() => channel.close());
}

function until(what: string, holds: () => boolean): Promise<unknown> {
  return within(60_000, what, () => Promise.resolve(holds()));
}

async function joinDocuments({ state }: Secured, id: string): Promise<string> {
  const read = () => peekResource(state, MachineJoinConfig, id)?.spec.config?.config ?? "";
  await until("the machine has its documents", () => read() !== "");
  return read();
}

Deno.test("concurrent join requests cannot exceed a token's use limit", async () => {
  await using server = await startSecured();
  const { state } = await server.as("operator@example.org", "Operator");
  await createResource(state, JoinToken, SECRET, {
    spec: { name: "rack" },
    annotations: { [ANNOTATION_MAX_USES]: "3" },
  });
  const ids = Array.from({ length: 20 }, () => crypto.randomUUID());
  const answers = await Promise.all(ids.map((id) => join(server, SECRET, id)));
  strictEqual(answers.filter((answer) => answer === "in").length, 3);
  strictEqual(server.state.snapshot(JoinRefusal).length, 17);
  const status = () => peekResource(server.state, JoinTokenStatus, SECRET);
  await until("all are counted", () => status()?.spec.warnings.length === 3);

  const first = ids[answers.indexOf("in")] ?? "";
  ok((await joinDocuments(server, first)).includes(SECRET));
  await state.teardownAndDestroy(refOf(Link, first));
  await until("one is gone", () => status()?.spec.useCount === 2n);
  strictEqual(status()?.metadata.annotations[ANNOTATION_USES], "3");
  match(await join(server, SECRET), /used up/);
  strictEqual(await join(server, SECRET, first), "in");
});

Deno.test("a token admits only its listed machines, and only until it expires", async () => {
  await using server = await startSecured();
  const { state, management } = await server.as("operator@example.org", "Operator");
  const [one, two] = [crypto.randomUUID(), crypto.randomUUID()];
  const annotations = { [ANNOTATION_FOR_MACHINES]: `${one.toUpperCase()};\r\n ${two},` };
  await createResource(state, JoinToken, SECRET, { spec: { name: "two" }, annotations });
  match(await join(server, SECRET), /for other machines/);
  strictEqual(await join(server, SECRET, one), "in");
  const spec = { name: "two", expirationTime: timestampFromMs(Date.now() + 200) };
  await putResource(state, JoinToken, { id: SECRET, spec, annotations });
  await until(
    "it expires",
    () => peekResource(server.state, JoinTokenStatus, SECRET)?.spec.state === TokenState.EXPIRED,
  );
  match(await join(server, SECRET, two), /has expired/);
  await rejects(management.getMachineJoinConfig({ joinToken: SECRET }), /"two" has expired/);
});

Deno.test("a new default token changes no machine, and signed tokens end with their base token", async () => {
  await using server = await startSecured({ infraProviders: [{ id: "cloud" }] });
  const { state, management } = await server.as("operator@example.org", "Operator");
  const [first, machine] = [defaultToken(server.state), crypto.randomUUID()];
  strictEqual(await join(server, first, machine), "in");
  const { id } = await management.createJoinToken({ name: "next" });
  await rejects(
    state.teardownAndDestroy(refOf(JoinToken, first)),
    /make another token the default/,
  );
  await putResource(state, DefaultJoinToken, { id: "default", spec: { tokenId: id } });
  await until(
    "it is given out",
    () => peekResource(server.state, ConnectionParam, "siderolink-config")?.spec.joinToken === id,
  );
  deepStrictEqual(
    [first, id].map((each) => peekResource(server.state, JoinTokenStatus, each)?.spec.isDefault),
    [false, true],
  );
  const signed = encodeJoinToken({
    secret: first,
    version: "1",
    extraData: { [INFRA_PROVIDER_KEY]: "cloud" },
  });
  strictEqual(await join(server, signed), "in");
  ok((await joinDocuments(server, machine)).includes(first));
  await state.teardown(refOf(JoinToken, first));
  await until("it is gone", () => peekResource(server.state, JoinToken, first) === undefined);
  match(await join(server, signed), /was deleted/);
  match(await join(server, first), /was deleted/);
});

Deno.test("invalid tokens and token changes are refused", async () => {
  await using server = await startSecured();
  const { state, management } = await server.as("operator@example.org", "Operator");
  await rejects(management.createJoinToken({ name: "initial" }), /name of another token/);
  await rejects(
    management.createJoinToken({ name: "old", expirationTime: { seconds: 1n } }),
    /in the past/,
  );
  const annotations = { [ANNOTATION_MAX_USES]: "few", [ANNOTATION_FOR_MACHINES]: "node-1" };
  await rejects(
    createResource(state, JoinToken, "short", { spec: {}, annotations }),
    /metadata.id.*spec.name.*"few".*"node-1"/,
  );
  const limited = { spec: { name: "one" }, annotations: { [ANNOTATION_MAX_USES]: "1" } };
  await createResource(state, JoinToken, SECRET, limited);
  const choose = (tokenId: string) =>
    putResource(state, DefaultJoinToken, { id: "default", spec: { tokenId } });
  await rejects(choose(SECRET), /limited/);
  await rejects(choose("none"), /must name an existing join token/);
  await rejects(state.destroy(refOf(DefaultJoinToken, "default")), /cannot be removed/);
  const { id } = await management.createJoinToken({ name: "open" });
  await rejects(putResource(state, JoinToken, { id, ...limited }), /were not counted/);
});

Deno.test("join tokens require the Operator role", async () => {
  await using server = await startSecured();
  const { state, management } = await server.as("auditor@example.org", "Auditor");
  for (const type of [JoinToken, JoinTokenStatus, JoinTokenUsage, DefaultJoinToken]) {
    await rejects(state.list(type), { code: "permissionDenied" });
  }
  await rejects(management.getMachineJoinConfig({}), { code: "permissionDenied" });
});

Deno.test("a revoked key cannot rejoin, and a new key needs a readmission", async () => {
  await using server = await startSecured();
  const { state, management } = await server.as("operator@example.org", "Operator");
  const [token, id, key] = [
    defaultToken(server.state),
    crypto.randomUUID(),
    generateKey().publicKey,
  ];
  strictEqual(await join(server, token, id, key), "in");
  await createResource(state, MachineRevocation, id, { spec: {} });
  match(await join(server, token, id, key), /machine is revoked/);
  await rejects(management.resetNodeUniqueToken({ id }), /it is revoked/);
  await until("the key is marked", () => {
    const link = peekResource(server.state, Link, id);
    return link !== undefined && hasRevokedKey(link);
  });
  await state.destroy(refOf(MachineRevocation, id));
  match(await join(server, token, id), /readmit/);
  await createResource(state, MachineReadmission, id, { spec: {} });
  match(await join(server, token, id, key), /key of this boot is revoked/);
  strictEqual(await join(server, token, id), "in");
});

Deno.test("the schematic of an installed machine, which a Reader can fetch, has no join token", async () => {
  await using site = await startSecuredSite();
  const usual = defaultToken(site.state);
  await createResource(site.state, JoinToken, SECRET, {
    spec: { name: "one" },
    annotations: { [ANNOTATION_MAX_USES]: "1" },
  });
  await using _cluster = await startCluster({
    ...site,
    kernelArgs: site.kernelArgs.replace(usual, SECRET),
  });
  const { state } = await site.as("reader@example.org", "Reader");
  const [features] = await findResources(state, FeaturesConfig);
  const [image] = await findResources(state, SchematicConfiguration);
  const reply = await fetch(
    `${features?.spec.imageFactoryBaseUrl}/schematics/${image?.spec.schematicId}`,
  );
  const schematic = await reply.text();
  match(schematic, /siderolink\.api=/);
  doesNotMatch(schematic, new RegExp(`jointoken=|${SECRET}|${usual}`));
  match(await join(site, SECRET), /used up/);
});
