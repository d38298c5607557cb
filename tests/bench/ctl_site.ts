// SPDX-License-Identifier: AGPL-3.0-or-later

/** A lab with TLS and accounts behind a relay, and the credentials of its clients. @module */

import { TestBrowser } from "../../access/sign_in/testing.ts";
import { ANN, CONFIRM_URL, makeHome, startProgram } from "../support/sign_in_server.ts";
import { type Relay, startRelay } from "./distant_relay.ts";

/** The variables of a client. */
export type Environment = Readonly<Record<string, string>>;

export interface CtlSite {
  readonly relay: Relay;
  /** For `ctl`, with a user's login. */
  readonly login: Environment;
  /** For `ctl` and `omnictl`, with the key of a service account. */
  readonly serviceAccount: Environment;
  /** The file with the template of the cluster `lab`. */
  readonly template: string;
}

const LIFETIME_MS = 3_600_000;

/** Runs a program to its end, and returns what it printed. Throws unless it succeeds. */
export async function run(env: Environment, program: string, ...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args, env }).output();
  const decoder = new TextDecoder();
  if (success) return decoder.decode(stdout);
  throw new Error(`${program} ${args.join(" ")} failed: ${decoder.decode(stderr)}`);
}

/** Starts the lab of an executable, with all its machines in the cluster, and logs in. */
export async function startCtlSite(
  cleanup: AsyncDisposableStack,
  program: string,
  machines: number,
): Promise<CtlSite> {
  const home = await makeHome(cleanup);
  const lab = startProgram(
    cleanup,
    [
      ...[program, "lab", "--auth", "--no-kubernetes", "--no-download", "--state", `${home}/lab`],
      ...["--machines", String(machines), "--api-bind", "127.0.0.1:0"],
    ],
    { XDG_CONFIG_HOME: `${home}/none` },
    LIFETIME_MS,
  );
  const link = await lab.prints(/https:\S+#link=\S+(?=\n)/);
  const caFile = `${home}/lab/api/ca.pem`;
  using ann = new TestBrowser({ url: new URL(link).origin, caPem: Deno.readTextFileSync(caFile) });
  await ann.useLink(link, ANN);
  const relay = cleanup.use(await startRelay(Number(new URL(link).port)));
  const url = `https://127.0.0.1:${relay.port}`;
  const login = { XDG_CONFIG_HOME: home, HOME: home };
  const words = [program, "ctl", "login", url, "--ca", caFile, "--no-browser"];
  const loggingIn = startProgram(cleanup, words, login);
  await ann.answer(await loggingIn.prints(CONFIRM_URL));
  await loggingIn.ended;
  await lab.prints(/cluster "lab" is running/);
  const ctl = (line: string) => run(login, program, "ctl", ...line.split(" "));
  if (machines > 1) await ctl(`cluster scale lab --workers ${machines - 1} --yes --wait`);
  const template = `${home}/lab.yaml`;
  await Deno.writeTextFile(template, await ctl("template export lab"));
  const [, key = ""] = /KEY=(\S+)/.exec(await ctl("serviceaccount create ci --role Reader")) ?? [];
  const serviceAccount = {
    XDG_CONFIG_HOME: `${home}/none`,
    HOME: home,
    OMNICONFIG: `${home}/omniconfig`,
    OMNI_ENDPOINT: url,
    OMNI_SERVICE_ACCOUNT_KEY: key,
    // Otherwise omnictl would parse all the CAs of the system, which `ctl` does not.
    SSL_CERT_FILE: caFile,
    SSL_CERT_DIR: `${home}/none`,
  };
  return { relay, login, serviceAccount, template };
}
