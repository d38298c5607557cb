// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { dumpRows, incarnationState, serviceFiles, shell, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { column, request } from "./operator.ts";
import { type Site, startKeeperPair } from "./site.ts";

const module = "core.cmd.shell";

async function testErrands(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, soulctl, folder } = site;
  const exec = (input: object, more = {}) =>
    admin("soul.errand.run", { sid: "a.test", module, input, ...more });

  await t.step(
    "a command returns its output and exit code, and is never interpolated",
    async () => {
      const { status, exit_code, stdout, stderr } = await exec({
        cmd: "x=1; echo ${x} '${ vault(\"a/b\") }'; echo no >&2; exit 7",
      });
      assert.deepEqual([status, exit_code, stdout, stderr], [
        "failed",
        7,
        '1 ${ vault("a/b") }\n',
        "no\n",
      ]);
      const long = await exec({ cmd: "seq 50000" });
      assert.deepEqual([long.status, long.stdout_truncated, long.stderr_truncated], [
        "success",
        true,
        false,
      ]);
      assert.match(long.output_tail, /\n50000\n$/);
      assert.equal((await exec({ cmd: "sleep 100" }, { timeout_seconds: 1 })).status, "timed_out");
      assert.match(
        await soulctl(
          `exec --host a.test -m core.file.present -i path=${folder}/made -i content=new --dry-run`,
        ),
        /\+new/,
      );
      assert.throws(() => Deno.statSync(`${folder}/made`));
    },
  );

  await t.step("an errand that cannot run is refused with the cause", async () => {
    for (
      const [more, cause] of [
        [{ sid: "d.test" }, /agent of "d.test" is offline/],
        [{ module: "core.cmd.shel" }, /did you mean "core.cmd.shell"/],
        [{ module: "core.vault.kv-read" }, /runs on the Keeper/],
        [{ input: { command: "id" } }, /input.cmd/],
        [{ input: { cmd: "cat", stdin: "vault:secret/app#word" } }, /must not refer to a secret/],
      ] as const
    ) await assert.rejects(exec({ cmd: "true" }, more), cause);
  });

  await t.step(
    "secrets reach neither the reply nor the database, and the command is audited",
    async () => {
      Deno.writeTextFileSync(`${folder}/conf`, "user=me\ntoken: MARKED-2");
      const { stdout, errand_id } = await exec({
        cmd: "echo $DB_PASSWORD; cat conf",
        cwd: folder,
        env: { DB_PASSWORD: "MARKED-1" },
      });
      assert.equal(stdout, "REDACTED\nuser=me\ntoken: REDACTED");
      const failed = await exec(
        { path: `${folder}/checked`, content: "", validate: `! cat ${folder}/conf %s` },
        { module: "core.file.present" },
      );
      assert.match(failed.error_message, /token: REDACTED/);
      assert.doesNotMatch(await dumpRows(site) + site.logs.join(), /MARKED/);
      assert.deepEqual(
        await column(
          admin("audit.read", { correlation_id: errand_id, type: "errand.started" }),
          "payload",
        ),
        [{ sid: "a.test", module, subject: "echo $DB_PASSWORD; cat conf", dry_run: false }],
      );
    },
  );

  await t.step(
    "soulctl exec shows every host, and fails for an offline host unless it may skip it",
    async () => {
      assert.match(
        await soulctl("exec --coven web -- echo -n hello", 1),
        /^(succeeded [abc].test\n {4}hello\n){3}failed +d.test\n +The agent is offline\n.*partial_failed/,
      );
      assert.match(await soulctl("exec --coven web --skip-offline true"), /skipped +d.test/);
      assert.match(
        await soulctl("exec --host d.test --skip-offline true", 1),
        /failed \(1 skipped\)/,
      );
      await assert.rejects(soulctl("exec true"), /Select the hosts/);
    },
  );

  await t.step(
    "a scope limits which hosts an operator reaches and which output they read",
    async () => {
      const dev = await site.operator("dev", "errand.* on coven=dev");
      const recipe = { kind: "command", module, input: { cmd: "true" } };
      await assert.rejects(
        dev("voyage.start", { ...recipe, target: { sids: ["a.test", "b.test"] } }),
        /no host "b.test"/,
      );
      await assert.rejects(
        dev("voyage.start", { kind: "drift", target: { all: true } }),
        /forbidden/,
      );
      const own = await dev("voyage.start", { ...recipe, target: { coven: ["web"] } });
      assert.equal(await site.outcome(own), "succeeded: succeeded");
      assert.deepEqual(new Set(await column(dev("errand.list"), "sid")), new Set(["a.test"]));
      assert.deepEqual(await column(dev("voyage.list"), "scope_size"), [1, 1]);
      const { voyage_id } = (await admin("voyage.list", { status: "partial_failed" })).items[0];
      for (const tool of ["voyage.get", "voyage.targets", "voyage.cancel"]) {
        await assert.rejects(dev(tool, { voyage_id }), /not-found/);
      }
    },
  );
}

async function testPartialRuns(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, soulctl, folder } = site;
  const written = (name: string) =>
    [..."abcd"].map((host) => {
      try {
        return Deno.readTextFileSync(`${folder}/${host}.test.${name}`).trim();
      } catch {
        return "-";
      }
    }).join(" ");
  await site.register(
    "app",
    serviceFiles({
      write: {
        input: { file: { type: "string" } },
        state_changes: [{ set: "file", value: "${ input.file }" }],
        tasks: [
          shell("Count", folder, 'echo ${ size(soulprint.hosts) } >"$H.${ input.file }"', {
            tags: ["count"],
          }),
          shell("Mark", folder, 'echo mark >"$H.${ input.file }"', { tags: ["mark"] }),
        ],
      },
      migrate: {
        tasks: [{
          name: "Migrate",
          module,
          params: { cmd: "seq 50000 >&2; echo table is locked >&2; exit 7" },
        }],
      },
    }),
  );

  await t.step("creating an incarnation says so if nothing was run", async () => {
    assert.match(
      await soulctl("incarnation create app --service app --coven web --wait"),
      /nothing was run/,
    );
  });

  await t.step(
    "a command's exit code and last lines are shown when it fails",
    async () => {
      const text = await soulctl("incarnation run app migrate --skip-offline --wait", 1);
      assert.match(text, /: Migrate\n.*50000\n +table is locked\n/s);
      assert.match(text, /exited with code 7/);
      assert.match(text, /d.test: skipped\n +The agent is offline/);
      await admin("incarnation.unlock", { name: "app", reason: "seen" });
      assert.deepEqual(await incarnationState(site, "app"), ["ready", {}]);
    },
  );

  await t.step("a limit and tags narrow a run, which then stores no state", async () => {
    const text = await soulctl(
      "incarnation run app write -i file=one --limit web,!d.*,!dev --tags count --wait",
    );
    assert.match(text, /The state was not changed/);
    assert.equal(written("one"), "- 4 4 -");
    assert.deepEqual(await incarnationState(site, "app"), ["drift", {}]);
    await assert.rejects(
      soulctl("incarnation run app write -i file=x --limit !dd.test"),
      /"!?dd.test"/,
    );
    await assert.rejects(
      soulctl("incarnation run app write -i file=x --limit d.test --skip-offline"),
      /offline/,
    );
    await admin("incarnation.update-hosts", {
      name: "app",
      mode: "remove",
      hosts: [{ sid: "d.test" }],
    });
    await soulctl("incarnation run app write -i file=two --skip-tags mark --wait");
    assert.deepEqual([written("two"), await incarnationState(site, "app")], ["3 3 3 -", [
      "drift",
      {},
    ]]);
    await soulctl("incarnation run app write -i file=all --limit web --skip-offline --wait");
    assert.deepEqual(await incarnationState(site, "app"), ["ready", { file: "all" }]);
  });

  await t.step("rerun-last keeps the limit of the failed run", async () => {
    await soulctl("incarnation run app write -i file=x/y --limit b.test --wait", 1);
    Deno.mkdirSync(`${folder}/b.test.x`);
    await soulctl("incarnation rerun-last app --reason fixed --wait");
    assert.equal(written("x/y"), "- mark - -");
  });

  await t.step("a run in batches ends when its failure limit is reached", async () => {
    for (const [limit, expected] of [[1, "- - - -"], [2, "- mark - -"]] as const) {
      Deno.mkdirSync(`${folder}/b.test.${limit}`);
      const text = await soulctl(
        `incarnation run app write -i file=${limit}/y --batch-size 1 --max-failures ${limit} --wait`,
        1,
      );
      assert.deepEqual([written(`${limit}/y`), text.match(/^failed/gm)?.length], [expected, limit]);
      await admin("incarnation.unlock", { name: "app", reason: "seen" });
    }
  });
}

async function testTraits({ admin, soulctl, operator }: Site, t: Deno.TestContext): Promise<void> {
  await t.step(
    "traits are merged and removed, but not those that widen an operator's scope",
    async () => {
      await soulctl("souls traits merge team=red rack=1 url=a=b --coven web");
      await soulctl("souls traits remove url --sid a.test");
      await soulctl("incarnation traits app merge tier=gold");
      assert.deepEqual((await admin("soul.get", { sid: "a.test" })).traits, {
        team: "red",
        rack: "1",
      });
      assert.deepEqual((await admin("incarnation.get", { name: "app" })).traits, { tier: "gold" });
      const editor = await operator(
        "editor",
        "soul.traits-assign on coven=dev",
        "incarnation.traits-set on service=app",
        "errand.run on trait.team=blue",
      );
      const selector = { all: true };
      assert.equal(
        (await editor("soul.traits-assign", { traits: { rack: 2, team: "red" }, selector }))
          .changed,
        1,
      );
      for (const change of [{ traits: { team: "blue" } }, { mode: "replace", traits: {} }]) {
        await assert.rejects(editor("soul.traits-assign", { ...change, selector }), /trait "team"/);
      }
      await assert.rejects(
        editor("incarnation.traits-set", { name: "app", traits: { team: "blue" } }),
        /trait "team"/,
      );
    },
  );
}

async function testShapes(site: Site, t: Deno.TestContext): Promise<void> {
  const { admin, first: { url }, token } = site;
  const send = async (path: string, body?: object) =>
    JSON.parse(
      (await request(
        `${url}/v1${path}`,
        token,
        body && { method: "POST", body: JSON.stringify(body) },
      )).text,
    );

  await t.step("the API sorts, searches, pages by cursor and accepts repeated fields", async () => {
    assert.deepEqual(
      await column(
        send("/souls?limit=2&cursor=" + (await send("/souls?limit=2")).next_cursor),
        "sid",
      ),
      ["c.test", "d.test"],
    );
    assert.deepEqual(await column(send("/runs?sort=scenario&sort_dir=asc&limit=1"), "scenario"), [
      "migrate",
    ]);
    assert.equal((await send("/runs?q=MIGR")).total, 1);
    assert.equal((await send("/incarnations?sort=state.file&sort_dir=desc")).total, 1);
    assert.deepEqual(await column(send("/operators?q=EDIT&revoked=false"), "created_via"), [
      "user",
    ]);
    assert.equal(
      (await send("/audit?type=incarnation.created&type=incarnation.traits_set")).total,
      2,
    );
    assert.equal((await send("/souls/d.test/history?type=errand")).total, 0);
    assert.equal((await send("/push-runs?status=running&ssh_provider=a")).total, 0);
    const change = { mode: "append", label: "x", selector: { all: true }, dry_run: false };
    assert.equal((await send("/souls/coven?dry_run=true", change)).status, "dry_run");
    const { apply_id } = await send("/incarnations/app/scenarios/write", {
      name: "app",
      scenario: "write",
      input: { file: "z" },
    });
    await until(
      "the run has ended",
      async () => (await incarnationState(site, "app"))[0] === "ready",
    );
    const { tasks } = await send(`/incarnations/app/runs/${apply_id}/tasks`);
    assert.deepEqual([tasks.length, tasks[1].passage, tasks[1].hosts[2]], [2, 1, {
      sid: "c.test",
      status: "TASK_STATUS_CHANGED",
    }]);
  });

  await t.step("a role's default scope limits its permissions until it is removed", async () => {
    const [reader, role] = [await site.operator("reader"), {
      name: "reader",
      permissions: ["soul.list"],
    }];
    await admin("role.update", { ...role, default_scope: "coven=dev" });
    assert.deepEqual((await admin("role.update", role)).permissions, ["soul.list"]);
    assert.equal((await reader("soul.list")).total, 1);
    await admin("role.update", { ...role, default_scope: null });
    assert.equal((await reader("soul.list")).total, 4);
  });
}

stackTest("ad-hoc commands, partial runs and traits", async (stack, t) => {
  const site = await startKeeperPair(stack);
  for (const part of [testErrands, testPartialRuns, testTraits, testShapes]) await part(site, t);
});
