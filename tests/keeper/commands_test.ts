// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { addHost, GATE, serviceFiles, shell, until } from "./agents.ts";
import { stackTest } from "./harness.ts";
import { batuta } from "./operator.ts";

const SID = "web.example.org";

stackTest("the commands", async (stack, t) => {
  const { folder } = stack;
  const soulctl = (words: string, code = 0) => batuta(stack, `soulctl ${words}`, code);
  const modeOf = (name: string) => (Deno.statSync(`${folder}/${name}`).mode ?? 0) & 0o777;

  await t.step(
    "S12: a Keeper reports missing prerequisites, and init creates the first operator only once",
    async () => {
      await stack.sql`truncate operators cascade`;
      await assert.rejects(stack.startKeeper("a"), /keeper init --archon/);
      Deno.writeTextFileSync(`${folder}/good.yml`, stack.document("a"));
      Deno.writeTextFileSync(
        `${folder}/away.yml`,
        stack.document("a", { redis: { addr: `${folder}/none` } }),
      );
      assert.match(await batuta(stack, "keeper run --config away.yml", 1), /Cannot use Redis/);
      const init = "keeper init --config good.yml --archon admin";
      assert.match(
        await batuta(stack, `${init} --jwt-file good.yml`, 1),
        /a file that does not exist yet/,
      );
      await batuta(stack, init);
      assert.equal(modeOf("archon.jwt"), 0o400);
      assert.match(await batuta(stack, init, 1), /An operator already exists/);
    },
  );

  const tls = { cert: `${folder}/keeper.pem`, key: `${folder}/keeper.key` };
  const [keeper, { fleet }] = [
    await stack.startKeeper("a", { listen: { openapi: { tls } } }),
    await stack.startKeeper("b"),
  ];
  await addHost(stack, fleet, SID, ["web"]);
  await stack.register(
    "app",
    serviceFiles({
      create: {
        create: true,
        input: {
          version: { type: "string" },
          ports: { type: "array", items: { type: "integer" } },
        },
        state_changes: ["version", "ports"].map((set) => ({ set, value: `\${ input.${set} }` })),
        tasks: [{
          name: "Write",
          module: "core.file.present",
          params: { path: `${folder}/version`, content: "${ input.version }\n" },
        }],
      },
      slow: {
        tasks: [
          shell("First", folder, "true"),
          shell("Wait", folder, GATE),
          shell("Fail", folder, "printf 'no\\033[2J' >&2; false"),
        ],
      },
    }),
  );

  await t.step("S6: soulctl logs in over TLS, registers a host and lists all pages", async () => {
    const login = `archon login --keeper-url ${keeper.url}/ --jwt-file archon.jwt`;
    assert.match(await soulctl(login, 1), /certificate/);
    assert.match(await soulctl("souls list", 2), /soulctl archon login/);
    await soulctl(`${login} --ca ca.pem`);
    assert.equal(modeOf("credentials.yaml"), 0o600);
    const { covens, traits } = JSON.parse(
      await soulctl("-o json souls create db.example.org --coven a,,b --coven c --trait url=a=b"),
    );
    assert.deepEqual([covens, traits], [["a", "b", "c"], { url: "a=b" }]);
    await stack.sql`insert into souls (sid, transport)
      select n || '.example.org', 'ssh' from generate_series(1, 2000) n`;
    assert.equal(new Set((await soulctl("souls list --transport ssh")).match(/^\d+/gm)).size, 2000);
  });

  await t.step(
    "-i values are converted to the types of the input schema, and a dry run shows diffs",
    async () => {
      await soulctl(
        `incarnation create app --service app --host ${SID}=main -i version=1.10 -i ports=80,443 --wait`,
      );
      assert.deepEqual((await stack.sql`select state from incarnations`)[0]?.state, {
        version: "1.10",
        ports: [80, 443],
      });
      assert.match(
        await soulctl("run scenario app/create -i version=2 -i ports=1 --dry-run"),
        /-1\.10\s+\+2\nDry run/,
      );
      assert.match(
        await soulctl("incarnation run app create -i verison=2 -i ports=x", 2),
        /^(?=.*verison)(?=.*ports)/s,
      );
    },
  );

  await t.step(
    "soulctl follows a run across a Keeper restart, and reports each task once",
    async () => {
      const following = soulctl("incarnation run app slow --wait", 1);
      await until(
        "the host waits",
        () => Deno.stat(`${folder}/app.${SID}.began`).catch(() => false),
      );
      assert.match(
        await soulctl("incarnation watch app --wait-timeout 1s", 1),
        /the run continues/,
      );
      await keeper.close();
      Deno.writeTextFileSync(`${folder}/app.go`, "");
      await stack.startKeeper("a", {
        listen: { openapi: { tls, addr: new URL(keeper.url).host } },
      });
      const text = await following;
      assert.match(text, /: failed, 2 changed, 1 failed\n/);
      assert.match(text, /: Fail\n +no/);
      assert.ok(!text.includes("\x1b"));
      await soulctl("archon logout");
      assert.throws(() => modeOf("credentials.yaml"));
    },
  );
});
