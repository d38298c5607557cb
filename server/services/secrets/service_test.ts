// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, rejects, strictEqual } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { createResource, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { ChangePlanSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type PastChange, PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { SecretService } from "../../../proto/gen/batuta/secret_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { grant, outcomeOf, startAuthTestServer } from "../../api/testing_auth_server.ts";
import { createSecretService } from "./service.ts";

/** A server whose plans have a problem for the value "zq9wk4-bad". */
function start(history: PastChange[] = []) {
  const planHidden = (secret: RawResource) => {
    const isBad = secret.decode(ConfigSecret.schema).value === "zq9wk4-bad";
    const problems = isBad ? [{ text: "1 machine would get no configuration" }] : [];
    return Promise.resolve(create(ChangePlanSchema, { preview: { problems } }));
  };
  const book = { add: (change: PastChange) => void history.push(change) };
  return startAuthTestServer({
    extend: (policy, parts) => ({
      policy,
      services: [createSecretService({ ...parts, changeSets: { planHidden }, book })],
    }),
  });
}

Deno.test("a secret is planned, recorded without its value, and reverted", async () => {
  const history: PastChange[] = [];
  await using server = start(history);
  const secrets = createClient(SecretService, (await server.as("admin", "Admin")).channel);
  const key = { cluster: "a", name: "s" };
  const stored = () => peekResource(server.state, ConfigSecret, "a/s")?.spec.value;
  await rejects(secrets.set({ ...key, restoreVersion: 1 }), /has no earlier value/);
  for (let version = 1; version <= 7; version++) {
    await secrets.set({ ...key, value: `zq9wk4-${version}` });
  }
  const plan = await secrets.plan({ ...key, value: "zq9wk4-bad" });
  strictEqual(plan.preview?.problems.length, 1);
  await rejects(secrets.set({ ...key, value: "zq9wk4-bad" }), /would get no configuration/);
  strictEqual(stored(), "zq9wk4-7");
  for (const restoreVersion of [1, 8]) {
    await rejects(secrets.set({ ...key, restoreVersion }), /has versions 2 to 7, but not/);
  }
  strictEqual((await secrets.set({ ...key, restoreVersion: 2 })).version, 8);
  strictEqual(stored(), "zq9wk4-2");
  await secrets.set({ ...key, value: "zq9wk4-bad", force: true });
  await secrets.delete(key);
  deepStrictEqual(
    history.slice(-3).map(({ verb, before, after }) =>
      `${verb} ${before?.annotations.version} ${after?.annotations.version}`
    ),
    ["updated 7 8", "updated 8 9", "deleted 9 undefined"],
  );
  const bytes = history.flatMap((change) => [...toBinary(PastChangeSchema, change)]);
  doesNotMatch(String.fromCharCode(...bytes), /zq9wk4/);
});

Deno.test("a secret can be set and used only by the Operators of its cluster", async () => {
  await using server = start();
  await grant(server.state, ["ann", "Operator", "a"], ["ann", "Reader", "b"]);
  const [admin, ann] = [await server.as("admin", "Admin"), await server.as("ann", "None")];
  const [all, own] = [
    createClient(SecretService, admin.channel),
    createClient(SecretService, ann.channel),
  ];
  const theirs = { cluster: "b", name: "theirs", value: "zq9wk4-b" };
  await all.set(theirs);
  const versions = [];
  for (const value of ["zq9wk4-1", "zq9wk4-1", "zq9wk4-2"]) {
    versions.push((await own.set({ cluster: "a", name: "mine", value })).version);
  }
  deepStrictEqual(versions, [1, 1, 2]);
  deepStrictEqual((await own.list({})).secrets.map(({ name }) => name), ["mine"]);
  const forbidden = [
    () => own.set(theirs),
    () => own.plan(theirs),
    () => own.delete(theirs),
    () => own.list(theirs),
    () => admin.state.get(refOf(ConfigSecret, "b/theirs")),
  ];
  for (const call of forbidden) strictEqual(await outcomeOf(call()), "permissionDenied");
  for (const wrong of [{ name: "../b/theirs" }, { value: "" }, { value: "é".repeat(33 << 10) }]) {
    await rejects(own.set({ ...theirs, cluster: "a", ...wrong }), { code: "invalidArgument" });
  }

  const write = (listed: string, used = listed, labels = {}, { state } = ann) =>
    createResource(state, ConfigPatch, "p", {
      labels: { [LABEL_CLUSTER]: "a", ...labels },
      annotations: { [ANNOTATION_SECRETS]: listed },
      spec: { data: `machine: {env: {A: $(secret:${used})}}` },
    });
  await rejects(write("theirs"), /"theirs", which the cluster lacks/);
  await rejects(write("b/theirs"), /has a name that must be/);
  await rejects(write("mine", "mien"), /must list "mien"/);
  await rejects(write("mine", "mine", { [LABEL_MACHINE]: "m" }, admin), /belongs to one cluster/);
  await own.set({ cluster: "a", name: "large", value: "z".repeat(64 << 10) });
  await rejects(write("large", `${"large)$(secret:".repeat(64)}large`), /more than 4 MiB/);
  const unlisted = {
    labels: { [LABEL_CLUSTER]: "a" },
    spec: { data: "machine: {env: {A: $(secret:mine)}}" },
  };
  await rejects(createResource(ann.state, ConfigPatch, "text", unlisted), /must list "mine"/);
  await putResource(ann.state, ConfigPatch, {
    id: "text",
    ...unlisted,
    annotations: { [ANNOTATION_SECRETS]: "" },
  });
  await putResource(ann.state, ConfigPatch, { id: "text", ...unlisted });
  await write(" mine, ", "mine");
  await rejects(putResource(ann.state, ConfigPatch, { id: "p", ...unlisted }), /must list "mine"/);
  await rejects(own.delete({ cluster: "a", name: "mine" }), /used by ConfigPatches/);
  deepStrictEqual(
    server.events.filter(({ resourceId }) => resourceId === "a/mine").map(({ type }) => type),
    ["create", "update"],
  );
  doesNotMatch(JSON.stringify(server.events), /zq9wk4/);
});

Deno.test("a credential belongs to an origin, and neither an Operator nor a patch reaches it", async () => {
  await using server = start();
  const [admin, ann] = [await server.as("admin", "Admin"), await server.as("ann", "Operator")];
  const all = createClient(SecretService, admin.channel);
  const own = createClient(SecretService, ann.channel);
  const token = { cluster: "https://Git.test:443/fleet.git", name: "token", value: "zq9wk4" };
  await all.set(token);
  await all.set({ ...token, cluster: "git@git.test:fleet.git" });
  await all.set({ ...token, cluster: "ssh://git.test:22/other", value: "zq9wk4-2" });
  deepStrictEqual(
    (await all.list({})).secrets.map(({ cluster, version }) => `${cluster} ${version}`),
    ["https://git.test 1", "ssh://git.test 2"],
  );
  deepStrictEqual((await own.list({})).secrets, []);
  for (const call of [own.set, own.delete, own.list]) {
    strictEqual(await outcomeOf(call(token)), "permissionDenied");
  }
  const patch = createResource(admin.state, ConfigPatch, "p", {
    labels: { [LABEL_CLUSTER]: "https://git.test" },
    annotations: { [ANNOTATION_SECRETS]: "token" },
    spec: { data: "machine: {env: {A: $(secret:token)}}" },
  });
  await rejects(patch, /belongs to one cluster/);
});
