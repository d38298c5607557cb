// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The test harness for the web interface: a real server, emulated machines and a browser.
 *
 * A test fails if a page throws, violates the Content Security Policy or sends a request to another
 * origin. `BATUTA_UI_WAIT_MS` sets the timeout for page elements.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert/strict";
import type { Browser, Page } from "playwright-core";
import { enrol } from "../../access/accounts/testing.ts";
import { createAccount, findAccount } from "../../access/accounts/users.ts";
import { ANONYMOUS } from "../../access/permissions/principal.ts";
import { createSession } from "../../access/sign_in/sessions.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { createLogger } from "../../lib/base/log.ts";
import { prepareLab } from "../../cli/lab/config.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { type Fleet, type FleetOptions, startFleet } from "../../lab/fleet/fleet.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { buildManual, buildPage, buildUi, compress } from "../../scripts/build_ui.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { type Server, startServer } from "../../server/serve.ts";
import { openUiSource } from "../../server/ui/builder.ts";
import { PLUGIN_ARCHIVE, sourceOf, type UiSource } from "../../server/ui/files.ts";
import {
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { HAS_BROWSER, launchBrowser, watchForFaults } from "./browser.ts";
import { BATUTA_IN_SHELL, TEST_PROGRAM } from "../support/program.ts";

/** The server and machines to start. */
export interface UiOptions {
  /** The number of emulated machines. All have joined when the test starts. */
  readonly machines?: number;
  /**
   * How many machines form the cluster "one", with the first as control plane. `true` means all.
   */
  readonly cluster?: number | boolean;
  /** Enables authentication and TLS, and therefore HTTP/2. */
  readonly secured?: boolean;
  /** Configuration keys that override the lab's defaults. */
  readonly config?: Readonly<Record<string, object | string>>;
}

/** The user and the browser window for a page. */
export interface PageOptions {
  /**
   * On a secured server, signs in as `ROLE@example.org` (default Admin); `false` does not sign in.
   */
  readonly role?: Role | false;
  readonly identity?: string;
  readonly width?: number;
  readonly height?: number;
  readonly theme?: "light" | "dark";
  /** Additional origins to which the page may send requests. */
  readonly origins?: readonly string[];
}

/** The server, machines and helpers of a UI test. */
export interface Ui extends AsyncDisposable {
  readonly url: string;
  /** The server instance, which changes on restart. */
  readonly server: Server;
  /** The running server's state, accessed without authorization. */
  readonly state: StateCore;
  readonly fleet: Fleet;
  /** The UUIDs of `fleet`. */
  readonly ids: readonly string[];
  readonly kernelArgs: string;
  /** Boots more machines as a separate fleet. Does not wait for them to join. */
  boot(options?: Partial<FleetOptions>): Fleet;
  /** Opens a path such as `/ui/machines` in a window with cookies and storage of its own. */
  open(path: string, visit?: PageOptions): Promise<Page>;
  /** Runs `batuta ctl` as an Admin. Returns its exit code and combined output. */
  ctl(...args: string[]): Promise<[number, string]>;
  /** Like `ctl`, but for a shell command as the UI shows it. */
  shell(command: string): Promise<[number, string]>;
  until(what: string, holds: () => boolean | Promise<boolean>): Promise<void>;
  /** Stops the server, runs `meanwhile`, and starts the server with the same state and ports. */
  restart(meanwhile?: () => Promise<unknown>): Promise<void>;
  /** Discards the UI build, so that the next page load rebuilds it. */
  rebuild(): void;
}

let page = buildOnDemand();

function buildOnDemand(): UiSource {
  if (TEST_PROGRAM !== undefined) {
    // In CI the sources do not change, so all test files share the cached build of the whole UI.
    let cached: UiSource | undefined;
    return (name) => (cached ??= openUiSource())(name);
  }
  const alone = sourceOf(() => buildPage().then(compress));
  const all = sourceOf(() => buildUi().then(compress));
  const manual = sourceOf(() => buildManual().then(compress));
  return (name) =>
    (name === PLUGIN_ARCHIVE ? all : name.startsWith("help.") ? manual : alone)(name);
}

/** Declares a test that is skipped where there is no browser. */
export function uiTest(
  name: string,
  options: UiOptions,
  test: (ui: Ui, t: Deno.TestContext) => Promise<void>,
): void {
  Deno.test(
    HAS_BROWSER ? name : `${name} (needs chromium)`,
    { ignore: !HAS_BROWSER },
    async (t) => {
      await using ui = await startUi(options);
      await test(ui, endingAtFailure(t));
    },
  );
}

/** Steps share a page. After a failed one, each of the others would wait for its whole timeout. */
function endingAtFailure(t: Deno.TestContext): Deno.TestContext {
  const step = async (...args: Parameters<typeof t.step>): Promise<boolean> => {
    const hasPassed = await t.step(...args);
    if (hasPassed || (args[0] as Partial<Deno.TestStepDefinition>).ignore) return hasPassed;
    throw new Error("A step has failed, so the later ones did not run");
  };
  return { name: t.name, origin: t.origin, step } as Deno.TestContext;
}

/** Signs a user in, creating the account if needed. Returns the cookie as `name=value`. */
export async function cookieOf(
  { state, url }: Server,
  identity: string,
  role: Role,
): Promise<string> {
  if (findAccount(state, identity) === undefined) await createAccount(state, { identity, role });
  const account = findAccount(state, identity);
  if (account === undefined) throw new Error(`"${identity}" has no account`);
  const authorizer = { principalOf: () => ANONYMOUS, audit: () => {} };
  const cookie = await createSession(
    { state, url, authorizer, clock: systemClock },
    { path: "", metadata: new Metadata(), remoteAddress: "127.0.0.1", remotePort: 0 },
    { account, method: "test", change: () => {} },
  );
  return cookie.slice(0, cookie.indexOf(";"));
}

/** Starts server and machines on loopback; the browser starts with the first page. */
export async function startUi(options: UiOptions = {}): Promise<Ui> {
  const { machines = 0, cluster = 0, secured = false } = options;
  await using starting = new AsyncDisposableStack();
  const cleanup = starting.use(new AsyncDisposableStack());
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const apiBind = `127.0.0.1:${freeTcpPort()}`;
  const place = await prepareLab({
    state: home,
    apiBind,
    logLevel: "error",
    download: false,
    auth: secured,
  });
  cleanup.adopt(await startImageFactory({ port: place.factoryPort }), (factory) => factory.close());
  const document = JSON.parse(place.document);
  // With a fixed API port the proxy defaults to port 8095, which parallel tests cannot share.
  document.kubernetesProxy = { bindAddress: "127.0.0.1:0" };
  // Parallel tests share the process environment, so the variable name must be unique.
  const env = document.state.key.env = `BATUTA_UI_KEY_${place.factoryPort}`;
  Deno.env.set(env, Deno.readTextFileSync(`${home}/state.key`).trim());
  cleanup.defer(() => Deno.env.delete(env));
  for (const [key, more] of Object.entries(options.config ?? {})) {
    document[key] = typeof more === "string" || Array.isArray(more)
      ? more
      : { ...document[key], ...more };
  }
  const log = createLogger({ level: "error" });
  const start = () =>
    startServer(parseConfig(JSON.stringify(document)), { log, ui: (name) => page(name) });
  let server = await start();
  cleanup.defer(() => server.close());
  const { url } = server;
  const kernelArgs = listResources(server.state, ConnectionParam)[0]?.spec.args ?? "";
  let boots = 0;
  const boot: Ui["boot"] = (more) => {
    const usual = { kernelArgs, talosVersion: `v${TALOS_VERSION}`, bindAddress: "127.0.0.1" };
    const started = startFleet({ ...usual, count: 1, seed: `ui-${boots++}`, ...more });
    return cleanup.adopt(started, () => started.close());
  };
  const fleet = boot({ count: machines });
  const ids = fleet.machines.map(({ uuid }) => uuid);
  for (const id of ids) await untilInventoried(server.state, id);
  if (cluster) await runCluster(server.state, cluster === true ? ids : ids.slice(0, cluster));
  const faults: string[] = [];
  let browser: Promise<Browser> | undefined;
  cleanup.defer(async () => await (await browser)?.close());
  const running = starting.move();
  return {
    url,
    fleet,
    ids,
    kernelArgs,
    boot,
    get server() {
      return server;
    },
    get state() {
      return server.state;
    },
    async open(path, visit = {}) {
      const { role = "Admin", width = 1280, height = 800, theme = "light", origins = [] } = visit;
      const context = await (await (browser ??= launchBrowser())).newContext({
        baseURL: url,
        viewport: { width, height },
        colorScheme: theme,
        // Without a GPU, a pulsing step mark is drawn 60 times a second.
        reducedMotion: "reduce",
        ignoreHTTPSErrors: true,
        permissions: ["clipboard-read", "clipboard-write"],
      });
      context.setDefaultTimeout(Number(Deno.env.get("BATUTA_UI_WAIT_MS") ?? DEADLINE_MS));
      context.setDefaultNavigationTimeout(DEADLINE_MS);
      await watchForFaults(context, [url, ...origins], faults);
      if (secured && role !== false) {
        const identity = visit.identity ?? `${role.toLowerCase()}@example.org`;
        const [name = "", value = ""] = (await cookieOf(server, identity, role)).split("=");
        await context.addCookies([{ name, value, url, httpOnly: true, sameSite: "Lax" }]);
      }
      const opened = await context.newPage();
      // On a busy computer, the build takes longer than the server allows for a request.
      await page("index.html");
      await opened.goto(path);
      return opened;
    },
    ctl: (...args) => runShell(server, home, secured, 'batuta ctl "$@"', args),
    shell: (command) => runShell(server, home, secured, command, []),
    until: (what, holds) => within(DEADLINE_MS, what, holds),
    async restart(meanwhile) {
      await server.close();
      try {
        await meanwhile?.();
      } finally {
        server = await start();
      }
    },
    rebuild: () => void (page = buildOnDemand()),
    async [Symbol.asyncDispose]() {
      await running.disposeAsync();
      // Print the faults, because another failure of the test would hide this assertion.
      for (const fault of faults) console.error(fault);
      deepStrictEqual(faults, []);
    },
  };
}

/** Makes the cluster "one" of machines that have joined, and waits until it runs. */
export async function runCluster(state: StateCore, ids: readonly string[]): Promise<void> {
  await createCluster(state, ids.slice(0, 1), ids.slice(1));
  await within(
    DEADLINE_MS,
    "the cluster runs",
    () =>
      listResources(state, ClusterMachineStatus).filter(({ spec }) => spec.ready).length ===
        ids.length &&
      isReady(state),
  );
}

async function runShell(
  { url, state, caPem }: Server,
  home: string,
  secured: boolean,
  command: string,
  args: readonly string[],
): Promise<[number, string]> {
  const env: Record<string, string> = {
    URL: url,
    XDG_CONFIG_HOME: home,
    NO_COLOR: "1",
  };
  if (secured) env.OMNI_SERVICE_ACCOUNT_KEY = (await enrol(state, "ctl", "Admin")).serviceKey;
  if (caPem !== undefined) await Deno.writeTextFile(`${home}/ca.pem`, caPem);
  const batuta = `batuta() { shift; ${BATUTA_IN_SHELL} ` +
    `ctl --endpoint "$URL" ${caPem === undefined ? "" : "--ca ca.pem"} "$@"; }`;
  const { code, stdout } = await new Deno.Command("bash", {
    args: ["-ec", `exec 2>&1\n${batuta}\n${command}`, "bash", ...args],
    cwd: home,
    env,
    signal: AbortSignal.timeout(DEADLINE_MS),
  }).output();
  return [code, new TextDecoder().decode(stdout)];
}
