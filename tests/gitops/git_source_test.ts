// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests git sources on a server with accounts, against the real `git http-backend`.

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { formatStatus } from "../../cli/ctl/git_sources/status.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import {
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { ChangeSetService } from "../../proto/gen/batuta/change_set_pb.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../resources/config/config_secret.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { managerOf } from "../../resources/git_sources/managed.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { GlobalPause } from "../../resources/maintenance/cluster_maintenance.ts";
import { grant } from "../../server/api/testing_auth_server.ts";
import { put } from "../../server/changes/testing.ts";
import { ownPause, setPause } from "../../server/restore/check_store.ts";
import { planSync } from "../../resources/templates/change_set.ts";
import { readExisting } from "../../resources/templates/existing.ts";
import { loadTemplate } from "../../resources/templates/load.ts";
import { within } from "../support/server_process.ts";
import { machineClass, template, unprotectedTemplate } from "./definitions.ts";
import {
  errorsOf,
  type Files,
  FIRST,
  PATCH,
  type Settings,
  startSourceSite,
} from "./git_source_site.ts";

Deno.test("a source applies its commit, marks the resources, corrects drift and is removed", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  const first = await site.add();
  deepEqual([first.code, errorsOf(first)], ["", ""]);
  equal(first.appliedCommit, await site.repository.git("rev-parse", "HEAD"));
  const patchId = "200-cluster-a-env";
  const managers = () =>
    ([[Cluster, "a"], [MachineClass, "small"], [ConfigPatch, patchId]] as const)
      .map(([type, id]) =>
        managerOf(
          site.metadataOf(type, id) ?? { annotations: { [ANNOTATION_MANAGED_BY_GITOPS]: "gone" } },
        )
      );
  deepEqual(managers(), Array(3).fill("git source fleet"));
  const local = await loadTemplate({ file: "a.yaml", text: template("a"), readFile: () => PATCH });
  deepEqual(planSync(local, await readExisting(state, local)).changes, []);

  const version = site.metadataOf(GitSourceStatus, "fleet")?.version;
  const methods: string[] = [];
  site.git.intercept = ({ method }) => void methods.push(method);
  deepEqual(await site.sync(), first);
  deepEqual([site.metadataOf(GitSourceStatus, "fleet")?.version, methods], [version, ["GET"]]);

  const changes = [put(MachineClass, "small", { spec: { matchLabels: ["edited"] } })];
  const { plan } = await createClient(ChangeSetService, site.admin.channel).apply({ changes });
  equal(plan?.resources[0]?.manager, "git source fleet");
  deepEqual((await site.sync()).drift, ["update MachineClass small"]);
  deepEqual(peekResource(state, MachineClass, "small")?.spec.matchLabels, ["small"]);

  match((await site.sync()).driftDiffs.join(), /^-.*edited\n\+.*small$/m);

  const kept = { credentials: {}, replace: true, keepCredentials: true };
  const keeping = (settings: Settings) => site.client.add({ ...site.request(settings), ...kept });
  await rejects(keeping({ url: `${site.git.remote.url}/other` }), /only with the same URL and CA/);
  await rejects(keeping({ ca: "" }), /only with the same URL and CA/);
  await keeping({ intervalSeconds: 7200 });
  equal((await site.sync()).code, "");

  await site.client.suspend({ name: "fleet", suspended: true });
  await site.repository.commit({ "fleet/x.yaml": machineClass("x") });
  // Replacing the settings does not resume the source.
  const held = await site.add();
  deepEqual([held.code, held.pending], ["GitSourceSuspended", ["create MachineClass x"]]);
  match(held.pendingDiffs.join(), /^\+.*small$/m);
  equal(site.metadataOf(MachineClass, "x"), undefined);
  await putResource(site.admin.state, GlobalPause, { id: "all", spec: { pause: {} } });
  await site.client.suspend({ name: "fleet", suspended: false });
  equal((await site.sync()).code, "AllClustersPaused");
  equal(site.metadataOf(MachineClass, "x"), undefined);
  await removeResource(site.admin.state, GlobalPause, "all");
  deepEqual((await site.sync()).pendingDiffs, []);
  ok(site.metadataOf(MachineClass, "x"));

  await site.push({
    "shared/env.yaml": PATCH.replace("b", "c"),
    "fleet/x.yaml": machineClass("x"),
  });
  match(peekResource(state, ConfigPatch, patchId)?.spec.data ?? "", /A: c/);
  equal((await site.push({ "fleet/x.yaml": null })).code, "");
  ok(site.metadataOf(MachineClass, "x")?.phase !== "running");

  await site.client.remove({ name: "fleet" });
  deepEqual(managers(), Array(3).fill(undefined));
  deepEqual([GitSource, GitSourceStatus, ConfigSecret].flatMap((type) => state.snapshot(type)), []);
  equal((await site.add({}, "again")).code, "");
  deepEqual(managers(), Array(3).fill("git source again"));
});

Deno.test("an empty, broken or unreachable checkout changes nothing", async () => {
  await using site = await startSourceSite();
  const { appliedCommit } = await site.add({ allowDestructive: true });
  const broken: [Files, RegExp][] = [
    [{ "fleet/a.yaml": "kind: Cluster\nname: [a\n" }, /^fleet\/a.yaml:[23]: /],
    [{ "fleet/a.yaml": template("a").replace("talos", "tallos") }, /fleet\/a.yaml:3: .*tallos/],
    [{ "fleet/a.yaml": "" }, /^fleet\/a.yaml:1: the file no longer defines Cluster a/],
    [{ "fleet/a.yaml": template("a", "../../env.yaml") }, /^fleet\/a.yaml:6: .*outside the repo/],
    [{ "shared/env.yaml": { link: "/etc/hostname" } }, /^fleet\/a.yaml:6: .*outside the repo/],
    [{ "shared/env.yaml": "machine:\n  envv: {}\n" }, /shared\/env.yaml:2: /],
    [{ "fleet/b.yaml": template("a") }, /^fleet\/b.yaml:1: fleet\/a.yaml:1 already defines/],
    [{ "fleet/b.yaml": machineClass("b").replace("matchl", "xl") }, /^fleet\/b.yaml:2: /],
    [
      { "fleet/b.yaml": "\nmetadata: {type: Users.omni.sidero.dev, id: u}" },
      /^fleet\/b.yaml:2: .*not Users/,
    ],
  ];
  for (const [files, pattern] of broken) {
    const others = { "fleet/b.yaml": null, "fleet/new.yaml": machineClass("new") };
    const status = await site.push({ ...FIRST, ...others, ...files });
    deepEqual([status.code, status.appliedCommit], ["GitCommitInvalid", appliedCommit]);
    match(errorsOf(status), pattern);
  }
  equal(site.metadataOf(MachineClass, "new"), undefined);
  const refused = await site.push({
    "fleet/a.yaml": null,
    "fleet/b.yaml": template("b").replace("1.12.9", "1.12.8"),
  });
  deepEqual(refused.held.map(({ name }) => name), ["Cluster b", "Cluster a"]);
  equal(refused.code, "GitChangesRefused");
  match(errorsOf(refused), /^fleet\/b.yaml:1: /);
  await site.repository.git("rm", "fleet/*.y*ml");
  match((await site.push({})).message, /has no cluster template/);
  match((await site.push({ "fleet/README.md": null })).message, /"fleet" does not exist/);
  site.git.intercept = () => new Response(null, { status: 502 });
  equal((await site.sync()).code, "GitFetchFailed");
  site.git.intercept = () => new Response(null, { status: 401 });
  equal((await site.sync()).code, "GitAccessDenied");
  match(await site.server.registry.metrics(), /batuta_git_source_synced\{source="fleet"\} 0/);
  equal(site.metadataOf(Cluster, "a")?.phase, "running");
});

Deno.test("a cluster's deletion needs a confirmation of the exact commit, or the source's permission", async () => {
  await using site = await startSourceSite();
  await site.repository.commit({ "fleet/b.yaml": unprotectedTemplate("b") });
  await site.add();
  match(errorsOf(await site.push({ "fleet/a.yaml": null })), /has deletion protection/);
  await site.push({ "fleet/a.yaml": unprotectedTemplate("a") });
  const first = await site.push({ "fleet/a.yaml": null, "fleet/x.yaml": machineClass("x") });
  deepEqual([first.code, first.destructive[0]], [
    "GitConfirmationRequired",
    "a: Deletes the cluster.",
  ]);
  deepEqual(first.pending, ["delete Cluster a"]);
  await site.repository.commit({});
  const second = await site.sync(first.confirmation);
  equal(second.code, "GitConfirmationRequired");
  deepEqual([site.metadataOf(Cluster, "a")?.phase, site.metadataOf(MachineClass, "x")?.phase], [
    "running",
    "running",
  ]);
  const [info] = (await site.client.list({})).sources;
  ok(info && formatStatus(info).includes(`approve source/fleet/${second.confirmation}\n`));
  equal((await site.sync(second.confirmation)).code, "");
  ok(site.metadataOf(Cluster, "a")?.phase !== "running");

  equal((await site.push({ "fleet/b.yaml": null })).code, "GitConfirmationRequired");
  const allowed = await site.add({ allowDestructive: true });
  deepEqual([allowed.code, allowed.inventory.map(({ id }) => id)], ["", ["small", "x"]]);
  ok(site.metadataOf(Cluster, "b")?.phase !== "running");
});

Deno.test("a refusal or a pending confirmation holds back only its own cluster", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  await site.repository.commit(
    Object.fromEntries(
      ["b", "c", "d", "e"].map((id) => [`fleet/${id}.yaml`, unprotectedTemplate(id)]),
    ),
  );
  const { appliedCommit } = await site.add();
  const status = await site.push({
    "shared/env.yaml": PATCH.replace("b", "c"),
    "fleet/a.yaml": template("a").replace("1.12.9", "1.12.8"),
    "fleet/c.yaml": null,
    "fleet/d.yaml": null,
    "fleet/e.yaml": null,
  });
  deepEqual(status.held.map(({ name, code }) => `${name} ${code}`), [
    "Cluster a GitChangesRefused",
    ...["c", "d", "e"].map((id) => `Cluster ${id} GitConfirmationRequired`),
  ]);
  equal(status.appliedCommit, appliedCommit);
  const isPatched = (id: string) =>
    peekResource(state, ConfigPatch, `200-cluster-${id}-env`)?.spec.data.includes("A: c");
  deepEqual(["a", "b"].map(isPatched), [false, true]);

  await removeResource(state, ConfigPatch, "200-cluster-b-env");
  const running = () =>
    ["c", "d", "e"].filter((id) => site.metadataOf(Cluster, id)?.phase === "running");
  const next = await site.sync(status.held[1]?.confirmation);
  deepEqual([running(), next.drift], [["d", "e"], ["create ConfigPatch 200-cluster-b-env"]]);
  await site.sync(next.confirmation);
  deepEqual(running(), []);
});

Deno.test("an edit of a source neither chooses its stored account nor redirects its token", async () => {
  await using site = await startSourceSite();
  await using other = await serveHttps(site.repository);
  let calls = 0;
  other.intercept = () => void calls++;
  await site.add();
  const stored = peekResource(site.server.state, GitSource, "fleet");
  ok(stored?.spec.runAs);
  const runAs = { ...stored.spec.runAs, name: "admin@example.com" };
  const spec = { ...stored.spec, url: other.remote.url, ca: other.remote.ca, runAs };
  await replaceResource(site.admin.state, GitSource, stored, { spec });
  deepEqual([(await site.sync()).code, calls], ["GitSecretMissing", 0]);
  deepEqual(peekResource(site.server.state, GitSource, "fleet")?.spec.runAs, stored.spec.runAs);
});

Deno.test("one commit can delete a cluster and its class, but not a class that stays in use", async () => {
  await using site = await startSourceSite();
  await site.repository.commit({
    "fleet/a.yaml": unprotectedTemplate("a"),
    "fleet/x.yaml": machineClass("x"),
  });
  await site.add();
  match(errorsOf(await site.push({ "fleet/classes.yml": null })), /is used by a-control-planes/);
  const { code, confirmation } = await site.push({ "fleet/a.yaml": null });
  equal(code, "GitConfirmationRequired");
  const holdSet = (isHeld: boolean) =>
    retryOnConflict(async () => {
      const { metadata, protoSpec } = await site.server.state.get(
        refOf(MachineSet, "a-control-planes"),
      );
      const finalizers = [
        ...metadata.finalizers.filter((each) => each !== "test"),
        ...isHeld ? ["test"] : [],
      ];
      await site.server.state.update({
        metadata: { ...metadata, finalizers },
        protoSpec,
        yamlSpec: "",
      });
    });
  await holdSet(true);
  equal((await site.sync(confirmation)).code, "GitWaitingForDeletion");
  equal((await site.sync()).code, "GitWaitingForDeletion");
  equal(site.metadataOf(MachineClass, "small")?.phase, "running");
  await holdSet(false);
  await within(
    60_000,
    "the set is deleted",
    () => !site.metadataOf(MachineSet, "a-control-planes"),
  );
  equal((await site.sync()).code, "");
  ok(site.metadataOf(MachineClass, "small")?.phase !== "running");
});

Deno.test("a resource has one manager, and a source deletes only its own", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  await site.repository.commit({
    "other/a.yaml": template("a"),
    "other/c.yaml": machineClass("small"),
  });
  await Promise.all(
    ["fleet", "other"].map((path) => site.client.add(site.request({ path }, path))),
  );
  await Promise.all([site.sync(), site.sync("", "other")]);
  const statuses = [await site.sync(), await site.sync("", "other")];
  deepEqual(statuses.map(({ code }) => code).sort(), ["", "GitOwnershipConflict"]);
  match(statuses.map(errorsOf).join(""), /a.yaml:1: Cluster a is managed by the git source/);
  await site.client.remove({ name: "other" });

  const mark = (id: string, manager: string) =>
    putResource(state, MachineClass, {
      id,
      spec: { matchLabels: ["a"] },
      annotations: { [ANNOTATION_MANAGED_BY_GITOPS]: manager },
    });
  await mark("forged", "git source fleet");
  await mark("foreign", "Terraform");
  equal((await site.sync()).code, "");
  equal(site.metadataOf(MachineClass, "forged")?.phase, "running");
  match(errorsOf(await site.push({ "fleet/f.yaml": machineClass("foreign") })), /"Terraform"/);
});

Deno.test("each sync has the account's current permissions, and waits after a state restore", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  await site.add();
  const policy = "metadata: {type: AccessPolicies.omni.sidero.dev, id: access-policy}\nspec: {}\n";
  const refused = await site.push({ "fleet/policy.yaml": policy });
  equal(refused.code, "GitChangesRefused");
  match(errorsOf(refused), /^fleet\/policy.yaml:1: .*Admin/);
  const email = "gitops@serviceaccount.omni.sidero.dev";
  await site.admin.management.destroyServiceAccount({ name: "gitops" });
  await enrol(state, "gitops", "Admin");
  for (const suspended of [true, false]) await site.client.suspend({ name: "fleet", suspended });
  equal((await site.sync()).code, "GitAccountMissing");

  await setPause(state, "a", ownPause("a", true));
  await putResource(state, RestoreCheck, { id: "a", spec: { differences: ["a machine differs"] } });
  equal((await site.add({ account: email })).code, "GitHeldAfterRestore");
  equal(site.metadataOf(AccessPolicy, "access-policy"), undefined);
  await setPause(state, "a", undefined);
  await within(60_000, "the restore check ends", () => !peekResource(state, RestoreCheck, "a"));
  equal((await site.sync()).code, "");
  const renamed = await site.push({ "fleet/policy.yaml": null, "fleet/policy.yaml.old": policy });
  match(renamed.destructive.join(), /Deletes the access policy/);
  equal(site.metadataOf(AccessPolicy, "access-policy")?.phase, "running");
  equal((await site.sync(renamed.confirmation)).code, "");
  equal(site.metadataOf(AccessPolicy, "access-policy"), undefined);

  await enrol(state, "team", "None");
  await grant(state, ["team", "Operator", "b"]);
  await site.repository.commit({ "team/b.yaml": template("b") });
  equal(errorsOf(await site.add({ account: "team", path: "team" }, "team")), "");
  await site.repository.commit({ "team/c.yaml": template("c") });
  equal((await site.sync("", "team")).code, "GitChangesRefused");
});

Deno.test("only Admins manage sources, invalid settings are refused, and no reply has a secret", async () => {
  await using site = await startSourceSite();
  const { client, request } = site;
  const { webhookSecret } = await client.add({ ...request(), webhook: true });
  equal((await client.add({ ...request(), webhook: true, replace: true })).webhookSecret, "");
  await rejects(client.add(request()), { code: "alreadyExists" });
  const shown = JSON.stringify([await client.sync({ name: "fleet" }), await client.list({})]);
  doesNotMatch(shown, new RegExp(`${GIT_PASSWORD}|${webhookSecret}`));
  const [stored] = await site.admin.state.list(GitSource);
  match(stored?.yamlSpec ?? "", /passwordsecret: git.fleet.password\n/);
  doesNotMatch(stored?.yamlSpec ?? "", new RegExp(`${GIT_PASSWORD}|${webhookSecret}`));
  const operator = await site.server.as("operator@example.com", "Operator");
  await rejects(operator.state.list(GitSource), { code: "permissionDenied" });
  for (const { localName } of GitSourceService.methods) {
    const call = createClient(GitSourceService, operator.channel)[localName as "list"]({});
    await rejects(call, { code: "permissionDenied" });
  }
  const invalid: [Settings, RegExp][] = [
    [{ url: "http://127.0.0.1:1/a" }, /must be https/],
    [{ url: "ssh://127.0.0.1:1/a" }, /need an HTTPS URL/],
    [{ path: "a/../.." }, /must not contain "\.\."/],
    [{ ref: "main~1" }, /ref must/],
    [{ account: "" }, /needs an account/],
    [{ account: "nobody" }, /no user or service account "nobody"/],
    [{ intervalSeconds: 1 }, /between 5s and 24h/],
    [{ ca: "text" }, /PEM certificates/],
    [{ hostKeys: [""] }, /must not be empty/],
  ];
  for (const [settings, message] of invalid) {
    const value = request(settings, "x");
    await rejects(client.add(value), { code: "invalidArgument", message });
    await rejects(client.plan({ call: { case: "add", value } }), {
      code: "invalidArgument",
      message,
    });
  }
  await rejects(client.add(request({}, "A/b")), { code: "invalidArgument" });
  await rejects(client.sync({ name: "x" }), { code: "notFound" });
});

Deno.test("the plan of a new source uses its login, and stores nothing", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  const { source, plan } = await site.client.plan({ call: { case: "add", value: site.request() } });
  equal(source?.status?.code, "");
  ok(plan?.resources.some(({ ref, outcome }) => ref?.id === "a" && outcome === "created"));
  for (const type of [GitSource, ConfigSecret, Cluster]) deepEqual(state.snapshot(type), []);
  await site.add();
  const again = await site.client.plan({ call: { case: "sync", value: { name: "fleet" } } });
  deepEqual([again.source?.status?.code, again.plan], ["", undefined]);
  await site.client.suspend({ name: "fleet", suspended: true, reason: "sale" });
  await site.add();
  const [info] = (await site.client.list({})).sources;
  match(info ? formatStatus(info) : "", /Suspended: +paused by \S+: sale/);
});
