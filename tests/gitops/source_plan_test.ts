// SPDX-License-Identifier: AGPL-3.0-or-later

/** The right to plan a git source, with a real repository and the manual's workflow. @module */

import { deepEqual, doesNotMatch, equal, match, ok, rejects } from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { HAS_GIT } from "../../adapters/git/testing.ts";
import { formatPlan } from "../../cli/ctl/plan/print.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { GitSourceService } from "../../proto/gen/batuta/git_source_pb.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { TEMPLATE_TYPES } from "../../resources/templates/existing.ts";
import { readExampleFile } from "../support/manual_pages.ts";
import { openShell } from "../support/manual_shell.ts";
import { machineClass, template } from "./definitions.ts";
import { type Files, startSourceSite } from "./git_source_site.ts";

const DENIED = { code: "permissionDenied" };

Deno.test("a planner can plan its source, and nothing more", { ignore: !HAS_GIT }, async (t) => {
  await using site = await startSourceSite();
  const { server, repository, admin } = site;
  const planner = await server.as("plans", "None");
  await site.add({ planners: ["plans"] });
  const client = createClient(GitSourceService, planner.channel);
  /** Commits files to the branch `change`, which starts at `main`. */
  const propose = async (files: Files): Promise<string> => {
    await repository.git("checkout", "-B", "change", "main");
    const commit = await repository.commit(files);
    await repository.git("checkout", "main");
    return commit;
  };
  const print = async (ref: string, caller = client): Promise<string> => {
    const { plan } = await caller.planRevision({ name: "fleet", ref });
    ok(plan);
    return formatPlan(plan, "text");
  };

  await t.step("the plan of a branch writes nothing", async () => {
    const listVersions = () =>
      [...TEMPLATE_TYPES, MachineClass].flatMap((type) => server.state.snapshot(type))
        .map(({ metadata: { id } }) => id);
    const [before, status] = [listVersions(), server.state.snapshot(GitSourceStatus)];
    equal(await print(""), "No changes.\n");
    const commit = await propose({
      "fleet/b.yaml": template("b"),
      "shared/env.yaml": "machine: {}",
    });
    match(await print("change"), /cluster-a-env updated[^]*\/b created/);
    const reply = await client.planRevision({ name: "fleet", ref: "change" });
    deepEqual([reply.commit, reply.plan?.fingerprint], [commit, ""]);
    deepEqual([listVersions(), server.state.snapshot(GitSourceStatus)], [before, status]);
    match(await print("absent"), /^Refused:\n.*no branch or tag "absent"/);
  });

  await t.step("every other call is refused, and so is every other account", async () => {
    for (const { localName } of GitSourceService.methods) {
      await rejects(client[localName as "sync"]({ name: "other" }), DENIED);
      if (localName !== "planRevision") await rejects(client[localName as "list"]({}), DENIED);
    }
    await rejects(planner.state.get({ ...Cluster, id: "a" }), DENIED);
    await rejects(putResource(planner.state, MachineClass, { id: "x", spec: {} }));
    for (const method of ["kubeconfig", "talosconfig"] as const) {
      await rejects(planner.management[method]({}, { metadata: { context: "a" } }), DENIED);
    }
    const operator = await server.as("operator@example.com", "Operator");
    await rejects(print("", createClient(GitSourceService, operator.channel)), DENIED);
    const content = new Uint8Array();
    for (const request of [{ ref: "main~1" }, { files: [{ path: "../a.yaml", content }] }]) {
      await rejects(client.planRevision({ name: "fleet", ...request }), {
        code: "invalidArgument",
      });
    }
  });

  await t.step("its plan uses no secret, and shows no patch that is not from git", async () => {
    const secrets = createClient(SecretService, admin.channel);
    await secrets.set({ cluster: "a", name: "token", value: "zq9wk4" });
    const spec = { data: "machine: {nodeLabels: {hand: zq9wk4}}" };
    await putResource(admin.state, ConfigPatch, {
      id: "own",
      labels: { [LABEL_CLUSTER]: "a" },
      spec,
    });
    const item = `{idOverride: own, annotations: {${ANNOTATION_SECRETS}: token}, ` +
      "inline: {machine: {nodeLabels: {a: '$(secret:token)'}}}}";
    await propose({
      "fleet/a.yaml": template("a").replace("patches:", () => `patches:\n  - ${item}`),
    });
    const printed = await print("change");
    match(printed, /not checked, because the change uses secrets[^]*\/own updated/);
    doesNotMatch(printed, /zq9wk4/);
    doesNotMatch(await print("change", site.client), /not checked/);
  });

  await t.step("the workflow comments on a pull request, and fails on a refusal", async () => {
    await using cleanup = new AsyncDisposableStack();
    const { token } = await createClient(TokenService, admin.channel).create({ account: "plans" });
    const shell = await openShell(server.endpoint, cleanup, { BATUTA_TOKEN: token, PR: "7" });
    const gh = '#!/bin/sh\n[ "$1 $2 $3 $4" = "pr comment 7 --body-file" ] && cp "$5" posted.md';
    await Deno.writeTextFile(join(shell.home, "bin/gh"), gh, { mode: 0o755 });
    const script: string = parse(readExampleFile("plan-clusters.yaml")).jobs.plan.steps.at(-1).run;
    const run = async (files: Files, ending: "success" | "failure"): Promise<string> => {
      await shell.run("Plan", `GITHUB_SHA=${await propose(files)}\n${script}`, ending);
      return await Deno.readTextFile(join(shell.home, "posted.md"));
    };
    match(
      await run({ "fleet/classes.yml": machineClass("small", "large") }, "success"),
      /^### batuta plan: no reboot and no data loss\n[^]*<details>[^]*^\+.*large$/m,
    );
    match(await run({ "fleet/a.yaml": null }, "failure"), /^### batuta plan: refused\n/);
  });
});
