// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

import { match, strictEqual } from "node:assert/strict";
import { findProgram } from "../host/programs.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

Deno.test("core.git clones, fast-forwards, and discards no local changes", {
  ignore: !findProgram("git"),
}, async () => {
  using folder = openFolder();
  // The snapshot excludes .git, because a fetch writes there even if nothing changed.
  const host = { ...folder, snapshot: () => folder.sh("ls; cat deep/clone/f || :") };
  const commit = (where: string, text: string) =>
    host.sh(`export HOME=$PWD; cd ${where}; echo ${text} >f; git add f
      git -c user.name=test -c user.email=test@example.org commit -qm ${text}; git tag ${text}; git rev-parse HEAD`);
  await host.sh("git init -q -b main origin");
  await commit("origin", "one");
  await commit("origin", "two");
  const params = { repo: host.at("origin"), path: host.at("deep/clone"), depth: 1 };
  await converge(host, task("git.cloned", params));
  strictEqual(await host.sh("git -C deep/clone rev-list --count HEAD"), "1");
  const head = await commit("origin", "three");
  await expect(host, "ok", [task("git.cloned", params)]);
  strictEqual(
    (await converge(host, task("git.pulled", params), "unknown")).registerData?.head,
    head,
  );
  await converge(host, task("git.pulled", { ...params, path: host.at("tag"), branch: "one" }));
  await converge(
    host,
    task("git.pulled", { ...params, path: host.at("tag"), branch: "two" }),
    "unknown",
  );
  strictEqual(await host.sh("cat deep/clone/f tag/f"), "three\ntwo");
  await host.sh(
    "echo theirs >origin/env; git -C origin add env; cd deep/clone; echo env >.gitignore; echo mine >env",
  );
  await commit("origin", "four");
  await refuse(host, task("git.pulled", params), /overwritten/, "unknown");
  strictEqual(await host.sh("cat deep/clone/env"), "mine");
  await commit("deep/clone", "mine");
  await refuse(host, task("git.pulled", params), /diverged/, "unknown");
  await refuse(host, task("git.pulled", { ...params, branch: "next" }), /other_branch/);
  await refuse(host, task("git.cloned", { ...params, repo: host.at("tag") }), /other_repository/);
  await refuse(host, task("git.cloned", { ...params, path: host.at("deep") }), /not_empty/);
});

Deno.test("core.git reaches older tags, commit IDs, other branches and other refs", {
  ignore: !findProgram("git"),
}, async () => {
  using folder = openFolder();
  const host = { ...folder, snapshot: () => folder.sh("cat */f") };
  const [one = "", two = "", , side = ""] = (await host.sh(`export HOME=$PWD
    git config --global user.name test; git config --global user.email test@example.org
    git init -q -b main origin; cd origin
    commit() { echo $1 >f; git add f; git commit -qm $1; git rev-parse HEAD; }
    commit one; git tag -am v1 v1; commit two; commit three
    git checkout -qb side v1; commit side
    git checkout -q --detach; commit review; git update-ref refs/pull/1/head HEAD; git checkout -q main`))
    .split("\n");
  const pulled = (name: string, branch: string, depth: number | null = null) =>
    task("git.pulled", { repo: host.at("origin"), path: host.at(name), branch, depth });
  for (const [name, depth] of [["full", null], ["shallow", 1]] as const) {
    await converge(host, pulled(name, two, depth));
    await expect(host, "ok", [pulled(name, two, depth)], true);
    for (
      const [ref, text] of [
        ["main", "three"],
        ["v1", "one"],
        ["refs/pull/1/head", "review"],
        [side.slice(0, 8), "side"],
        [one, "one"],
        ["side", "side"],
        ["main", "three"],
      ] as const
    ) {
      await converge(host, pulled(name, ref, depth), ref === one ? "changed" : "unknown");
      strictEqual(await host.sh(`cat ${name}/f; git -C ${name} status -s`), text);
    }
  }
  await converge(host, pulled("short", one.slice(0, 8), 1));
  await host.sh("git -C origin reset -q --hard v1");
  await converge(host, pulled("full", "main"), "unknown");
  strictEqual(
    await host.sh("cat full/f short/f; git -C full branch --show-current"),
    "one\none\nmain",
  );
  for (const ref of ["nowhere", "0123abcd"]) {
    await refuse(host, pulled("full", ref), /ref_missing/, "unknown");
    await refuse(host, pulled("new", ref), /ref_missing/, "changed");
  }
  await converge(host, pulled("new", two));
  // A clone in which no ref leads to HEAD.
  await host.sh("git -C new update-ref -d refs/soul/applied");
  await expect(host, "ok changed", [pulled("new", two), pulled("new", "v1")]);
  await host.sh("HOME=$PWD git -C new commit -qm mine --allow-empty");
  await refuse(host, pulled("new", "main"), /detached HEAD has local commits/, "unknown");
});

Deno.test("core.git keeps the password of a URL from other users, also in an existing clone", {
  ignore: !findProgram("git"),
}, async () => {
  using folder = openFolder();
  const host = { ...folder, snapshot: () => folder.sh("ls") };
  await host.sh(`git init -q -b main origin; cd origin; touch f; git add f
    git -c user.name=test -c user.email=test@example.org commit -qm one; git update-server-info`);
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, (request) => {
    if (request.headers.get("authorization") !== `Basic ${btoa("me:hush=1")}`) {
      return new Response(null, {
        status: 401,
        headers: { "www-authenticate": 'Basic realm="git"' },
      });
    }
    return Deno.readFile(host.at(`origin/.git${new URL(request.url).pathname}`))
      .then((bytes) => new Response(bytes), () => new Response(null, { status: 404 }));
  });
  const repo = `http://me:hush=1@127.0.0.1:${server.addr.port}/`;
  const clone = (name: string, noDiff: boolean) =>
    task("git.cloned", { repo, path: host.at(name) }, { noDiff });
  await converge(host, clone("new", true));
  await converge(host, clone("old", false));
  match((await converge(host, clone("old", true))).changes.join(), /config: mode \d+ to 0600/);
  for (const name of ["new", "old"]) {
    strictEqual(await host.sh(`cd ${name}; git fetch -q; stat -c %a .git .git/config`), "700\n600");
  }
});
