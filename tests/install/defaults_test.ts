// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Starts a server from the configuration of every installation method, and asks its doctor.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { setConfigKeys } from "../../cli/config_edit.ts";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram } from "../support/lab_server.ts";
import { freeTcpPort } from "../support/ports.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";
import { renderChart } from "./image.ts";

const read = (path: string): string => Deno.readTextFileSync(`${ROOT}/${path}`);

async function newHost(cleanup: AsyncDisposableStack) {
  const home = await makeHome(cleanup);
  const batuta = batutaIn(cleanup, home, {
    KEY: crypto.getRandomValues(new Uint8Array(32)).toBase64(),
  });
  const file = `${home}/test.yaml`;
  const internet = cleanup.use(
    Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen: () => {} },
      () => new Response(null, { status: 404 }),
    ),
  );
  /** Changes only addresses, paths and accounts. Returns the log, and the settings that are missing. */
  const diagnose = async (text: string) => {
    const [api, outside] = [`127.0.0.1:${freeTcpPort()}`, `http://localhost:${internet.addr.port}`];
    const keys = {
      api: { bindAddress: api },
      state: { sqlite: { path: `${home}/state.sqlite` }, key: { env: "KEY" } },
      "auth.enabled": false,
      "ui.enabled": false,
      "kubernetesProxy.bindAddress": "127.0.0.1:0",
      "siderolink.bindAddress": "127.0.0.1:0",
      "wireguard.enabled": false,
      "machineStore.path": `${home}/machines.sqlite`,
      "etcdBackup.folder": parse(text).etcdBackup?.folder && `${home}/backups`,
      "imageFactory.baseUrl": outside,
      "kubernetesReleases.registryUrl": outside,
      "compression.download": false,
    };
    await Deno.writeTextFile(file, setConfigKeys(text, keys));
    const server = batuta("serve", "--config", file);
    await server.prints(/server started/);
    const { out } = await batuta("ctl", "doctor", "-o", "json", "--endpoint", `http://${api}`)
      .ended;
    const findings: { code: string; message: string }[] = JSON.parse(out).findings;
    ok(findings.some(({ code }) => code === "NotificationTargetMissing"));
    const off = findings.filter(({ code }) =>
      ["RecommendedSettingOff", "BackupLocationMissing"].includes(code)
    );
    return { off: off.map(({ message }) => message), log: (await server.stop()).errors };
  };
  return { home, batuta, diagnose };
}

const METHODS: Record<
  string,
  (host: Awaited<ReturnType<typeof newHost>>) => string | Promise<string>
> = {
  init: async ({ home, batuta }) => {
    await batuta("init", "--domain", "localhost", "--dir", home, "--yes").ended;
    return await Deno.readTextFile(`${home}/batuta.yaml`);
  },
  "a package": () => read("scripts/deb/batuta.yaml").replaceAll("@ADDRESS@", "batuta.example.org"),
  Compose: () => read("deploy/compose/batuta.yaml"),
  Helm: async () => (await renderChart()).config,
  "the reference": () =>
    /```yaml\n([^`]*)/.exec(read("docs/reference/configuration.md"))?.[1] ?? "",
};

for (const [name, configOf] of Object.entries(METHODS)) {
  const ignore = name === "Helm" && !hasProgram("helm");
  Deno.test(`a new server from ${name} needs no further setting`, { ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const host = await newHost(cleanup);
    const { off, log } = await host.diagnose(await configOf(host));
    deepStrictEqual(off, []);
    doesNotMatch(log, /configuration notice/);
  });
}

Deno.test("a file with retired keys starts a server, which logs one notice", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { diagnose } = await newHost(cleanup);
  const retired = { defaults: "none", "risks.confirmDisruptions": false };
  const { log } = await diagnose(setConfigKeys(read("deploy/compose/batuta.yaml"), retired));
  strictEqual(log.match(/configuration notice/g)?.length, 1);
  match(log, /remove defaults, risks.confirmDisruptions/);
});
