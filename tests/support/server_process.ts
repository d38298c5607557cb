// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a server in a separate process, for tests that call it from outside and kill it. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { systemClock } from "../../lib/base/clock.ts";
import { draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { type ImageFactory, startImageFactory } from "../../lab/images/image_factory.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Channel, createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { endChild } from "./child_process.ts";
import { freeTcpPort, freeUdpPort } from "./ports.ts";
import { batutaCommand, TEST_PROGRAM } from "./program.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";

const ROOT = new URL("../..", import.meta.url).pathname;

/** The join token of servers under test. */
export const JOIN_TOKEN = "integration-token";

/** The Talos that clusters under test run; emulated machines boot the same. */
export const TALOS_VERSION = "1.12.11";

/** A Talos that does not install itself from a configuration. */
export const RECENT_TALOS_VERSION = "1.14.0";

const VERSIONS = { [TALOS_VERSION]: ["1.34.1"], [RECENT_TALOS_VERSION]: ["1.34.1"] };

/** A server under test with a state directory of its own. */
export interface ServerProcess extends AsyncDisposable {
  readonly apiPort: number;
  readonly provisionPort: number;
  /** Where its machines get their images. */
  readonly factory: ImageFactory;
  /** The PID of the current run. */
  readonly pid: number;
  /** The path of the configuration file. */
  readonly configPath: string;
  /** The key of its state, in base64. */
  readonly stateKey: string;
  /** The kernel arguments with which machines join this server. */
  readonly kernelArgs: string;
  readonly state: State;
  readonly channel: Channel;
  /** Lines that the server logged, of all its runs. */
  readonly logLines: readonly string[];
  /** Resolves with the exit code of the current run. */
  readonly ended: Promise<number>;
  /** Sends a signal and waits for the end; returns the exit code. */
  end(signal: Deno.Signal): Promise<number>;
  /** Restarts the server with the same state and ports. */
  start(): Promise<void>;
}

export interface ServerProcessOptions {
  /** Top-level keys of the configuration, which replace the usual ones. */
  readonly settings?: Readonly<Record<string, unknown>>;
  /** Writes files into the server's directory before it starts. */
  readonly prepare?: (directory: string) => Promise<void>;
  /** The state key in base64. By default, a new key is generated. */
  readonly stateKey?: string;
  /** Returns the YAML keys of the `state` section for the server's directory. */
  readonly store?: (directory: string) => string;
  /** Versions of Talos that are offered, with those of Kubernetes that each runs. */
  readonly versions?: Readonly<Record<string, readonly string[]>>;
  /** A packed program to run instead of the sources; by default `BATUTA_TEST_PROGRAM`, if set. */
  readonly program?: string;
  /** Benchmarks pass `auto`, the default of a server; tests avoid the seconds that RSA takes. */
  readonly serviceAccountKeyType?: "auto" | "ecdsa-p256";
  /** With `https`, the join port has the built-in join CA. */
  readonly joinScheme?: "grpc" | "https";
  /** More variables of its environment. */
  readonly env?: Readonly<Record<string, string>>;
}

function sqliteStore(directory: string): string {
  return `sqlite: {path: ${directory}/state.sqlite}`;
}

/** Starts a server and waits until it is ready; fails when it ends before that. */
export async function startServerProcess(
  {
    settings = {},
    prepare,
    serviceAccountKeyType = "ecdsa-p256",
    program = TEST_PROGRAM,
    stateKey,
    store = sqliteStore,
    env = {},
    versions = VERSIONS,
    joinScheme = "grpc",
  }: ServerProcessOptions = {},
): Promise<ServerProcess> {
  const directory = await Deno.makeTempDir();
  const factory = await startImageFactory();
  const [apiPort, provisionPort] = [freeTcpPort(), freeTcpPort()];
  const config = `${directory}/batuta.yaml`;
  const usual = configuration(directory, store(directory), apiPort, provisionPort).replace(
    "grpc://",
    `${joinScheme}://`,
  ) +
    imageConfiguration(factory.url, versions);
  await Deno.writeTextFile(config, withSettings(usual, { serviceAccountKeyType, ...settings }));
  await prepare?.(directory);
  const key = stateKey ?? crypto.getRandomValues(new Uint8Array(32)).toBase64();
  const environment = { ...env, BATUTA_STATE_KEY: key };
  const logLines: string[] = [];
  const start = (): Promise<Run> => startRun(config, environment, apiPort, logLines, program);
  let run = await start().catch(async (error) => {
    await factory.close();
    await Deno.remove(directory, { recursive: true });
    throw error;
  });
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: apiPort, signal }),
    authority: `127.0.0.1:${apiPort}`,
  });
  const ended = async (): Promise<number> => {
    const { code } = await run.child.status;
    await run.reading;
    return code;
  };
  const end = (signal: Deno.Signal): Promise<number> => {
    run.child.kill(signal);
    return ended();
  };
  return {
    apiPort,
    provisionPort,
    factory,
    get pid() {
      return run.child.pid;
    },
    configPath: config,
    stateKey: key,
    kernelArgs: joinScheme === "grpc"
      ? kernelArgs(provisionPort)
      : (await listResources(createRemoteState(channel), ConnectionParam))[0]?.spec.args ?? "",
    state: createRemoteState(channel),
    channel,
    logLines,
    get ended() {
      return ended();
    },
    end,
    start: async () => {
      run = await start();
    },
    [Symbol.asyncDispose]: async () => {
      await dispose(channel, run, directory);
      await factory.close();
    },
  };
}

async function dispose(
  channel: Channel,
  run: Run,
  directory: string,
): Promise<void> {
  channel.close();
  await endChild(run.child, "SIGKILL");
  await run.reading;
  await Deno.remove(directory, { recursive: true });
}

function configuration(
  directory: string,
  store: string,
  apiPort: number,
  provisionPort: number,
): string {
  const udpPort = freeUdpPort();
  return `
machineApiAdvertisedUrl: grpc://127.0.0.1:${provisionPort}
kubernetesReleases: {discover: false}
compression: { download: false }
# From the sources, a server would first build its web interface.
ui: { enabled: false }
api: {bindAddress: "127.0.0.1:${apiPort}"}
siderolink:
  bindAddress: "127.0.0.1:${provisionPort}"
  allowLocalAdvertised: true
  initialJoinToken: ${JOIN_TOKEN}
wireguard: {mode: user, port: ${udpPort}, advertisedEndpoint: "127.0.0.1:${udpPort}"}
state: {${store}, key: {env: BATUTA_STATE_KEY}}
machineStore: {path: ${directory}/machines.sqlite}
`;
}

function withSettings(text: string, settings: Readonly<Record<string, unknown>>): string {
  return Object.entries(settings).reduce(
    (rest, [key, value]) =>
      `${rest.replace(new RegExp(`^${key}:.*\n(?: .*\n)*`, "m"), "")}${key}: ${
        JSON.stringify(value)
      }\n`,
    text,
  );
}

/** Configures the test's image factory, whose images make machines rejoin this server. */
function imageConfiguration(url: string, versions: Readonly<Record<string, unknown>>): string {
  const offered = Object.entries(versions).map(([version, kubernetes]) => ({
    version,
    kubernetes,
  }));
  return `imageFactory: {baseUrl: "${url}", pxeBaseUrl: "${url}"}\n` +
    `talosVersions: ${JSON.stringify(offered)}\n`;
}

/** The kernel arguments with which machines join a server on loopback. */
export function kernelArgs(provisionPort: number, query = ""): string {
  return [
    `siderolink.api=grpc://127.0.0.1:${provisionPort}?jointoken=${JOIN_TOKEN}${query}`,
    "talos.events.sink=[fdae:41e4:649b:9303::1]:8091",
    "talos.logging.kernel=tcp://[fdae:41e4:649b:9303::1]:8092",
  ].join(" ");
}

interface Run {
  readonly child: Deno.ChildProcess;
  readonly reading: Promise<void>;
}

async function startRun(
  config: string,
  env: Readonly<Record<string, string>>,
  apiPort: number,
  logLines: string[],
  program: string | undefined,
): Promise<Run> {
  const sources = program === undefined ? ["run", "-A", "--no-check", "main.ts"] : [];
  const child = new Deno.Command(program ?? Deno.execPath(), {
    args: [...sources, "serve", "--config", config],
    cwd: ROOT,
    env: { ...env, DENO_NO_UPDATE_CHECK: "1" },
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const reading = readLines(child.stderr, logLines);
  let code: number | undefined;
  void child.status.then((status) => code = status.code);
  const isReady = async (): Promise<boolean> => {
    if (code !== undefined) {
      await reading;
      throw new Error(`The server ended with code ${code}: ${logLines.at(-1)}`);
    }
    const reply = await fetch(`http://127.0.0.1:${apiPort}/readyz`).catch(() => undefined);
    await reply?.body?.cancel();
    return reply?.ok === true;
  };
  try {
    await within(240_000, "server is ready", isReady);
  } catch (error) {
    await endChild(child, "SIGKILL");
    await reading;
    throw error;
  }
  return { child, reading };
}

async function readLines(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  lines: string[],
): Promise<void> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const parts = (rest + text).split("\n");
    rest = parts.pop() ?? "";
    lines.push(...parts);
  }
  if (rest !== "") lines.push(rest);
}

/** The polling interval grows with the wait, because most conditions call the server. */
const POLL_INTERVAL = { minMs: 50, maxMs: 200, shareOfWait: 0.03 };

/** Polls until a condition holds. After the deadline, throws an error that includes `what`. */
export async function within(
  deadlineMs: number,
  what: string,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  const { minMs, maxMs, shareOfWait } = POLL_INTERVAL;
  const startMs = Date.now();
  while (!await holds()) {
    const waitedMs = Date.now() - startMs;
    if (waitedMs > deadlineMs) throw new Error(`Not within ${deadlineMs} ms: ${what}`);
    await systemClock.sleep(Math.min(Math.max(minMs, shareOfWait * waitedMs), maxMs));
  }
}

/** Runs `batuta ctl`; returns its exit code and all that it printed. */
export async function ctl(
  { apiPort }: ServerProcess,
  ...args: string[]
): Promise<[number, string]> {
  const endpoint = ["--endpoint", `http://127.0.0.1:${apiPort}`];
  const { code, stdout, stderr } = await batutaCommand({
    args: ["ctl", ...args, ...endpoint],
    cwd: ROOT,
    env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
  }).output();
  const decoder = new TextDecoder();
  return [code, decoder.decode(stdout) + decoder.decode(stderr)];
}

/** Creates a resource as a user does. */
export async function createResource<T extends ResourceType>(
  state: State,
  type: T,
  id: string,
  spec: MessageInitShape<T["schema"]>,
  labels: Readonly<Record<string, string>> = {},
): Promise<void> {
  await state.create(draftOf(type, newMetadata(type, id), { spec, labels }));
}

/** All resources of a type. */
export async function listResources<T extends ResourceType>(
  state: State,
  type: T,
): Promise<readonly Resource<T>[]> {
  const found = await state.list({ namespace: type.namespace, type: type.type });
  return found.map((raw) => ({
    metadata: raw.metadata,
    spec: raw.decode<T["schema"]>(type.schema),
  }));
}
