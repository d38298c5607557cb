// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server that `batuta init` has set up, in its own process, with a logged-in Admin. @module */

import { strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { useFreePorts } from "./initialized_config.ts";
import { BATUTA } from "./program.ts";
import { freeTcpPort, freeUdpPort } from "./ports.ts";
import { JOIN_TOKEN, kernelArgs } from "./server_process.ts";
import { ANN, CONFIRM_URL, makeHome, type Program, startProgram } from "./sign_in_server.ts";

/** The server and its operator. */
export interface InitializedServer {
  /** Everything that the server's host has. */
  readonly host: string;
  /** The operator's own computer, which has the login. */
  readonly laptop: string;
  readonly config: string;
  readonly kernelArgs: string;
  /** What `init` printed. */
  readonly welcome: string;
  /** The environment of the operator's commands. A test may add to it. */
  readonly env: Record<string, string>;
  /** Runs `batuta`, checks its exit code and returns what it printed. */
  run(code: number, ...args: string[]): Promise<string>;
  start(): Promise<void>;
  stop(signal: Deno.Signal): Promise<void>;
}

const LIFETIME_MS = 900_000;

/** Runs `init`, sets further keys by their dotted paths, starts the server and logs in. */
export async function startInitializedServer(
  cleanup: AsyncDisposableStack,
  keysOf: (host: string) => Promise<Readonly<Record<string, unknown>>>,
): Promise<InitializedServer> {
  const [host, laptop] = [`${await makeHome(cleanup)}/host`, await makeHome(cleanup)];
  const factory = cleanup.use(await startImageFactory());
  const env: Record<string, string> = { XDG_CONFIG_HOME: laptop, BATUTA_TERMINAL_PROMPT: "0" };
  const batuta = (...args: string[]) =>
    startProgram(cleanup, [...BATUTA, ...args], env, LIFETIME_MS);
  const run: InitializedServer["run"] = async (expected, ...args) => {
    const { code, out, errors } = await batuta(...args).ended;
    strictEqual(code, expected, `${args.join(" ")}\n${out}${errors}`);
    return out + errors;
  };
  const flags = ["--domain", "localhost", "--dir", host, "--image-factory", factory.url, "--yes"];
  const welcome = await run(0, "init", ...flags);
  const [config, join, port] = [`${host}/batuta.yaml`, freeTcpPort(), freeUdpPort()];
  useFreePorts(config, {
    machineApiAdvertisedUrl: `grpc://127.0.0.1:${join}`,
    "siderolink.bindAddress": `127.0.0.1:${join}`,
    "siderolink.initialJoinToken": JOIN_TOKEN,
    "kubernetesProxy.bindAddress": `127.0.0.1:${freeTcpPort()}`,
    "wireguard.enabled": true,
    "wireguard.mode": "user",
    "wireguard.port": port,
    "wireguard.advertisedEndpoint": `127.0.0.1:${port}`,
    "ui.enabled": false,
    serviceAccountKeyType: "ecdsa-p256",
    ...await keysOf(host),
  });
  let server: Program = batuta("serve", "--config", config);
  const link = await server.prints(/https:\S+#link=\S+(?=\n)/);
  const caPem = await Deno.readTextFile(`${host}/data/api/ca.pem`);
  using ann = new TestBrowser({ url: new URL(link).origin, caPem });
  await ann.useLink(link, ANN);
  const login = batuta(
    "ctl",
    ...(await server.prints(/login \S+ --fingerprint \w{64}/)).split(" "),
  );
  await ann.answer(await login.prints(CONFIRM_URL));
  strictEqual((await login.ended).code, 0);
  return {
    host,
    laptop,
    config,
    kernelArgs: kernelArgs(join),
    welcome,
    env,
    run,
    start: async () => {
      server = batuta("serve", "--config", config);
      await server.prints(/permissions limited/);
    },
    stop: async (signal) => {
      server.signal(signal);
      await server.ended;
    },
  };
}
