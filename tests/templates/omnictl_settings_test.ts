// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Writes the settings of a running cluster with omnictl.

import { match, strictEqual } from "node:assert/strict";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { untilInventoried } from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { runProgram } from "../support/run_program.ts";
import { ctl, TALOS_VERSION } from "../support/server_process.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { startSite } from "../support/site.ts";

Deno.test(
  "omnictl cannot lose or misspell a setting unnoticed",
  { ignore: !hasProgram("go", "version") },
  async (t) => {
    await using cleanup = new AsyncDisposableStack();
    const home = await makeHome(cleanup);
    await buildGo("omnictl", `${home}/omnictl`);
    const { server, machines } = await startSite(cleanup, 2);
    for (const { uuid } of machines) await untilInventoried(server.state, uuid);
    const run = async (line: string): Promise<string> => {
      const [code, text] = await ctl(server, ...line.split(" "));
      strictEqual(code, 0, `${line}\n${text}`);
      return text;
    };
    const show = async () => JSON.parse(await run("cluster show one -o json"));
    /** Returns the output, or the error. */
    const omnictl = async (verb: "sync" | "diff", settings: Record<string, string> = {}) => {
      const annotations = Object.fromEntries(
        Object.entries(settings).map(([name, value]) => [`batuta.altlinux.org/${name}`, value]),
      );
      const versions = {
        talos: { version: `v${TALOS_VERSION}` },
        kubernetes: { version: "v1.34.1" },
      };
      const documents = [
        { kind: "Cluster", name: "one", annotations, ...versions },
        ...machines.map(({ uuid }, at) => ({
          kind: at ? "Workers" : "ControlPlane",
          machines: [uuid],
        })),
      ];
      await Deno.writeTextFile(
        `${home}/one.yaml`,
        documents.map((each) => JSON.stringify(each)).join("\n---\n"),
      );
      const env = {
        OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
        OMNICONFIG: `${home}/config`,
        HOME: home,
      };
      return await runProgram(`${home}/omnictl`, [
        "cluster",
        "template",
        verb,
        "-f",
        `${home}/one.yaml`,
      ], { env }).catch(String);
    };
    await omnictl("sync");
    await run("cluster status one --wait");

    await t.step(
      "a sync keeps a setting until its loss is acknowledged, and then has no diff",
      async () => {
        await run("cluster set one --health-checks longhorn");
        const refusal = await omnictl("sync");
        match(refusal, /lacks batuta.altlinux.org\/health-checks/);
        strictEqual((await show()).settings["health-checks"], "longhorn");
        strictEqual(await omnictl("diff", { "health-checks": "longhorn" }), "");
        await run(`${/rollout approve [\w-]+/.exec(refusal)?.[0]} --yes`);
        await omnictl("sync");
        strictEqual(await omnictl("diff"), "");
      },
    );
    await t.step("a misspelled setting and an unreachable endpoint are refused", async () => {
      match(await omnictl("sync", { "health-check": "longhorn" }), /did you mean/);
      const { endpoint: old } = await show();
      const endpoint = `https://127.0.0.1:${freeTcpPort()}`;
      match(
        await omnictl("sync", { endpoint, "former-endpoints": old, "service-account-issuer": old }),
        /neither a VIP/,
      );
      strictEqual(await omnictl("diff"), "");
    });
    await t.step("an image option names its reboots, and cannot be limited to a set", async () => {
      const line = "cluster set one --kernel-args quiet --dry-run";
      match(await run(line), /reboot/i);
      const [, refusal] = await ctl(server, ...`${line} --set workers --node-label a=b`.split(" "));
      match(refusal, /--set applies only/);
    });
    await t.step("ctl removes settings without an acknowledgement", async () => {
      await run("cluster set one --drain none --max-unavailable 2 --auto-revert 1m");
      match(await run("cluster show one"), /^Auto-revert: +1m$/m);
      await run("cluster set one --drain default");
      await run("cluster set one --max-unavailable default");
      const exported = await run("get cluster one -o yaml");
      await Deno.writeTextFile(`${home}/export.yaml`, exported.replace(/.*auto-revert.*\n/, ""));
      await run(`apply -f ${home}/export.yaml`);
      strictEqual(await omnictl("diff"), "");
    });
  },
);
