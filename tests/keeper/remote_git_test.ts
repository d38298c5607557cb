// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Runs services from a private repository, which the real `git http-backend` and `sshd` serve. @module */

import assert from "node:assert/strict";
import {
  createRepository,
  GIT_PASSWORD,
  HAS_SSHD,
  serveHttps,
  serveSsh,
} from "../../adapters/git/testing.ts";
import { addHost, dumpRows, serviceFiles, succeeds } from "./agents.ts";
import { useGitSettings } from "./git_settings.ts";
import { stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { TIMINGS } from "./site.ts";

stackTest("a Keeper reads a service from a remote repository", async (stack, t) => {
  const [{ folder }, name] = [stack, "app"];
  const configure = useGitSettings(stack, `${folder}/git-ca.pem`);
  const { fleet, url } = await stack.startKeeper("a", { ...TIMINGS, git: { allow_local: false } });
  const admin = byRest(url, stack.token);
  await addHost(stack, fleet, "a.test", ["web"]);
  await using repository = await createRepository();
  const release = (content: string) => {
    const tasks = [{ module: "core.file.present", params: { path: `${folder}/out`, content } }];
    return repository.commit(serviceFiles({ converge: { create: true, tasks } }));
  };
  const contentAfter = async (operation: string, request: object) => {
    await succeeds(stack, (await admin(operation, { name, ...request })).apply_id);
    return Deno.readTextFileSync(`${folder}/out`);
  };
  const converge = () => contentAfter("incarnation.run", { scenario: "converge" });

  await t.step("over HTTPS, with a credential helper", async () => {
    await using server = await serveHttps(repository);
    const { url: git, ca } = server.remote;
    await release("one");
    const register = () => admin("service.register", { name, git, ref: "main" });
    Deno.copyFileSync(stack.caFile, `${folder}/git-ca.pem`);
    Deno.writeTextFileSync(`${folder}/logins`, git.replace("//", `//git:${GIT_PASSWORD}@`) + "\n");
    await assert.rejects(register(), /git-unreachable.*certificate/s);
    Deno.writeTextFileSync(`${folder}/git-ca.pem`, ca);
    await assert.rejects(register(), /git-unreachable.*could not read Username/s);
    configure(`[credential]\nhelper = store --file ${folder}/logins\n`);
    await register();
    assert.equal(
      await contentAfter("incarnation.create", { service: name, covens: ["web"] }),
      "one",
    );
    await release("two");
    assert.equal(await converge(), "two");

    server.intercept = () => new Response(null, { status: 503 });
    await assert.rejects(converge(), /git-unreachable.*503/s);
    assert.equal((await admin("incarnation.get", { name })).status, "ready");
    assert.ok(!(await dumpRows(stack) + stack.logs.join()).includes(GIT_PASSWORD));
  });

  await t.step({
    name: "over SSH, with a key and a known host (needs sshd)",
    ignore: !HAS_SSHD,
    async fn() {
      await using server = await serveSsh(repository);
      const { url: git } = server.remote;
      const options = `-F /dev/null -o BatchMode=yes -o UserKnownHostsFile=${folder}/known_hosts`;
      configure(`[core]\nsshCommand = ssh ${options} -i ${server.keyFile("user")}\n`);
      const move = () => admin("service.update", { name, git });
      await assert.rejects(move(), /git-unreachable.*Host key verification failed/s);
      const key = Deno.readTextFileSync(`${server.keyFile("ed25519")}.pub`);
      Deno.writeTextFileSync(`${folder}/known_hosts`, `[127.0.0.1]:${new URL(git).port} ${key}`);
      await move();
      // This server gives out only the commits that a ref points at.
      const [tagged, older] = [await release("tagged"), await release("older")];
      await repository.git("tag", "--message=v1", "v1", tagged);
      await release("newest");
      for (
        const [to_version, content] of [["v1", "tagged"], [older, "older"], ["main", "newest"]]
      ) {
        await admin("incarnation.upgrade", { name, to_version });
        assert.equal(await converge(), content);
      }
    },
  });
});
