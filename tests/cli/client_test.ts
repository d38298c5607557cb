// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The workflow "client" also runs this file on macOS and Windows, so it uses no shell and no path of
// one platform. The servers run in this process.

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { delimiter, join } from "node:path";
import { parse } from "yaml";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { BATUTA } from "../support/program.ts";
import { startSecured } from "../support/secured_server.ts";
import {
  ANN,
  CONFIRM_URL,
  makeHome,
  type Program,
  startProgram,
  startWithTls,
} from "../support/sign_in_server.ts";

const { os } = Deno.build;
const SETTINGS = os === "windows"
  ? "AppData"
  : os === "darwin"
  ? "Library/Application Support"
  : ".config";

async function outputOf({ ended }: Program): Promise<string> {
  const { code, out, errors } = await ended;
  strictEqual(code, 0, errors);
  return out;
}

async function errorOf({ ended }: Program): Promise<string> {
  const { code, errors } = await ended;
  ok(code !== 0);
  return errors;
}

/** A user with an empty home directory, whose path has a space and a letter outside ASCII. */
async function newUser(cleanup: AsyncDisposableStack) {
  const home = join(await makeHome(cleanup), "Zoë B");
  await Deno.mkdir(home);
  const info = await outputOf(startProgram(cleanup, [Deno.execPath(), "info", "--json"], {}));
  const base = {
    ...os === "windows"
      ? { HOME: "", HOMEDRIVE: "", USERPROFILE: home, APPDATA: join(home, SETTINGS) }
      : { HOME: home },
    XDG_CONFIG_HOME: "",
    KUBECONFIG: "",
    BATUTA_TERMINAL_PROMPT: "0",
    DENO_DIR: JSON.parse(info).denoDir,
  };
  const run = (command: readonly string[], env: Record<string, string> = {}) =>
    startProgram(cleanup, command, { ...base, ...env });
  const ctl = (line: string, env?: Record<string, string>, ...paths: string[]) =>
    run([...BATUTA, "ctl", ...line.split(" "), ...paths], env);
  return { home, run, ctl };
}

Deno.test("a user logs in, switches contexts, and kubectl keeps its server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { home, run, ctl } = await newUser(cleanup);
  const prod = await startWithTls(cleanup, {}, { kubernetesProxy: { bindAddress: "127.0.0.1:0" } });
  const other = cleanup.use(await startSecured({ auth: { enabled: false } }));
  await putResource(prod.state, ClusterUUID, { id: "one", spec: { uuid: crypto.randomUUID() } });
  const site = { url: new URL(prod.link).origin, caPem: prod.caPem ?? "" };
  using ann = new TestBrowser(site);
  await ann.useLink(prod.link, ANN);

  // As Windows PowerShell writes a file with ">".
  const ca = join(home, "ca.pem");
  await Deno.writeFile(ca, Buffer.from(`\ufeff${site.caPem.replaceAll("\n", "\r\n")}`, "utf16le"));
  const login = ctl(`login ${site.url} --context prod --no-browser --ca`, {}, ca);
  await ann.answer(await login.prints(CONFIRM_URL));
  await outputOf(login);
  const { mode } = await Deno.stat(join(home, SETTINGS, "batuta", "logins.json"));
  if (os !== "windows") strictEqual((mode ?? 0) & 0o777, 0o600);
  strictEqual(await outputOf(ctl("cluster list -o name")), "");

  const file = join(home, "kubeconfig");
  await outputOf(ctl("kubeconfig one", { KUBECONFIG: [`${file}.none`, file].join(delimiter) }));
  const { command, args } = parse(await Deno.readTextFile(file)).users[0].user.exec;

  await outputOf(ctl(`context create test ${other.endpoint}`));
  await outputOf(ctl("context use test"));
  await outputOf(ctl("context rename prod live"));
  strictEqual(await outputOf(ctl("complete -- context use l")), "live\ntest\n");
  const serverOf = async (line: string, env?: Record<string, string>) =>
    / at (\S+)/.exec(await outputOf(ctl(line, env)))?.[1];
  strictEqual(await serverOf("version"), other.endpoint);
  strictEqual(await serverOf("version", { BATUTA_CONTEXT: "live" }), site.url);
  // The variables are for another server, and the option uses none of them.
  const foreign = {
    BATUTA_ENDPOINT: other.endpoint,
    OMNI_SERVICE_ACCOUNT_KEY: "x",
    BATUTA_CA: "x",
  };
  strictEqual(await serverOf("--context live version", foreign), site.url);
  match(
    await errorOf(ctl("version", { BATUTA_ENDPOINT: other.endpoint, BATUTA_CONTEXT: "live" })),
    /name different servers/,
  );

  // Without its cache, the credential helper must ask the server that issued the kubeconfig.
  await Deno.remove(join(home, ".kube", "cache"), { recursive: true });
  const { status } = JSON.parse(
    await outputOf(run([command, ...args], { BATUTA_CONTEXT: "test" })),
  );
  const claims = JSON.parse(Buffer.from(status.token.split(".")[1], "base64url").toString());
  deepStrictEqual([new URL(claims.iss).origin, claims.sub], [site.url, ANN]);

  await outputOf(ctl("context delete live"));
  const [left, ...more] = JSON.parse(await outputOf(ctl("context list -o json")));
  deepStrictEqual([left.name, left.current, more], ["test", true, []]);
});

Deno.test("a login of 0.2.0 stays where it is, and an error names what chose the server", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { home, ctl } = await newUser(cleanup);
  const stopped = await startSecured({ auth: { enabled: false } });
  await stopped.close();
  const server = stopped.endpoint;
  const path = join(home, ".config", "batuta", "logins.json");
  await Deno.mkdir(join(path, ".."), { recursive: true });
  const released = JSON.stringify({ current: server, servers: { [server]: {} } });
  await Deno.writeTextFile(path, released);

  match(await errorOf(ctl("cluster list")), /\(from your current context "127.0.0.1";/);
  const explicit = await errorOf(ctl(`cluster list --endpoint ${server}`));
  match(explicit, /Cannot reach the server/);
  doesNotMatch(explicit, /from your/);
  strictEqual(await Deno.readTextFile(path), released);

  const names = ["a", "b", "c"];
  await Promise.all(names.map((name) => outputOf(ctl(`context create ${name} ${name}.test`))));
  const { current, servers } = JSON.parse(await Deno.readTextFile(path));
  strictEqual(current, server);
  deepStrictEqual(Object.keys(servers).sort(), [
    server,
    ...names.map((name) => `https://${name}.test:443`),
  ]);
});
