// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serves a test repository on loopback with the real `git http-backend` and `sshd`. @module */

import { existsSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname } from "node:path";
import { startChild } from "../../lib/base/child.ts";
import { reservePort } from "../../lib/base/port.ts";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { normalizeKey } from "../../lib/rpc/stream/tls.ts";
import type { Remote } from "./remote.ts";

const SSHD = "/usr/sbin/sshd";

function isOnPath(name: string): boolean {
  return (Deno.env.get("PATH") ?? "").split(":").some((folder) => existsSync(`${folder}/${name}`));
}

export const HAS_GIT = isOnPath("git");
export const HAS_SSHD = existsSync(SSHD) && isOnPath("ssh-keygen");

/** The password of every HTTPS test server. */
export const GIT_PASSWORD = "test-deploy-token";

const NO_CREDENTIALS = { username: "", password: "", ca: "", privateKey: "", hostKeys: [] };

/** A file's content, the target of a symbolic link, or `null` to delete the file. */
export type TestFile = string | Uint8Array | { readonly link: string } | null;

/** A repository in a temporary directory, with the branch `main`. */
export interface TestRepository extends AsyncDisposable {
  readonly directory: string;
  git(...args: string[]): Promise<string>;
  /** Commits changes to files and returns the commit's ID. */
  commit(files: Readonly<Record<string, TestFile>>): Promise<string>;
}

async function run(
  program: string,
  args: string[],
  { cwd, env = {}, input }: { cwd: string; env?: Record<string, string>; input?: Uint8Array },
): Promise<Uint8Array<ArrayBuffer>> {
  const child = new Deno.Command(program, {
    args,
    cwd,
    clearEnv: true,
    env: { PATH: Deno.env.get("PATH") ?? "", GIT_CONFIG_NOSYSTEM: "1", ...env },
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  if (input?.length) await writer.write(input);
  await writer.close();
  const { success, stdout, stderr } = await child.output();
  if (success || args[0] === "http-backend") return stdout;
  throw new Error(`${program} ${args.join(" ")}: ${new TextDecoder().decode(stderr)}`);
}

/** Creates an empty repository; `options` go to `git init`. */
export async function createRepository(...options: string[]): Promise<TestRepository> {
  const root = await Deno.makeTempDir();
  const directory = `${root}/fleet.git`;
  await Deno.mkdir(directory);
  const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
  const git = async (...args: string[]): Promise<string> =>
    new TextDecoder().decode(await run("git", [...identity, ...args], { cwd: directory })).trim();
  await git("init", "--initial-branch=main", "--template=", ...options);
  return {
    directory,
    git,
    async commit(files) {
      for (const [name, content] of Object.entries(files)) {
        const path = `${directory}/${name}`;
        await Deno.mkdir(dirname(path), { recursive: true });
        await Deno.remove(path).catch(() => {});
        if (typeof content === "string") await Deno.writeTextFile(path, content);
        else if (content instanceof Uint8Array) await Deno.writeFile(path, content);
        else if (content !== null) await Deno.symlink(content.link, path);
      }
      await git("add", "--all");
      await git("-c", "maintenance.auto=false", "commit", "--allow-empty", "--message=change");
      return await git("rev-parse", "HEAD");
    },
    [Symbol.asyncDispose]: () => Deno.remove(root, { recursive: true }),
  };
}

/** An HTTPS server for one repository. */
export interface HttpsGitServer extends AsyncDisposable {
  readonly remote: Remote;
  /** Runs before each authenticated request. A response that it returns replaces git's. */
  intercept:
    | ((request: Request) => Response | undefined | Promise<Response | undefined>)
    | undefined;
}

/** Serves a repository with TLS and a password. */
export async function serveHttps({ directory }: TestRepository): Promise<HttpsGitServer> {
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=git");
  const listen = { hostname: "127.0.0.1", port: 0, cert, key: normalizeKey(key), onListen() {} };
  const http = Deno.serve(listen, async (request) => {
    const body = await request.bytes();
    if (request.headers.get("authorization") !== `Basic ${btoa(`git:${GIT_PASSWORD}`)}`) {
      return new Response(null, { status: 401, headers: { "www-authenticate": "Basic" } });
    }
    return await server.intercept?.(request) ?? await runBackend(dirname(directory), request, body);
  });
  const url = `https://127.0.0.1:${http.addr.port}/fleet.git`;
  const server: HttpsGitServer = {
    remote: { ...NO_CREDENTIALS, url, password: GIT_PASSWORD, ca: authority.cert },
    intercept: undefined,
    [Symbol.asyncDispose]: () => http.shutdown(),
  };
  return server;
}

/** Calls `git http-backend` as a CGI program. */
async function runBackend(root: string, request: Request, input: Uint8Array): Promise<Response> {
  const { pathname, search } = new URL(request.url);
  const env = {
    GIT_PROJECT_ROOT: root,
    GIT_HTTP_EXPORT_ALL: "1",
    REQUEST_METHOD: request.method,
    PATH_INFO: pathname,
    QUERY_STRING: search.slice(1),
    CONTENT_TYPE: request.headers.get("content-type") ?? "",
  };
  const output = await run("git", ["http-backend"], { cwd: root, env, input });
  const [head = ""] = new TextDecoder().decode(output.subarray(0, 1024)).split("\r\n\r\n");
  return new Response(output.subarray(head.length + 4), {
    status: Number(/^Status: (\d+)/m.exec(head)?.[1] ?? 200),
    headers: { "content-type": /^Content-Type: (.*)/m.exec(head)?.[1] ?? "text/plain" },
  });
}

/** An SSH server for one repository. */
export interface SshGitServer extends AsyncDisposable {
  readonly remote: Remote;
  /** The paths of the private keys: `user`, and the host keys `ed25519` and `ecdsa`. */
  keyFile(name: "user" | "ed25519" | "ecdsa"): string;
}

/** Serves a repository with `sshd`, which runs only git's commands. */
export async function serveSsh({ directory }: TestRepository): Promise<SshGitServer> {
  const [cwd, port] = [dirname(directory), await reservePort()];
  const keyFile = (name: string): string => `${cwd}/${name}`;
  if (Deno.uid() === 0) await Deno.mkdir("/run/sshd", { recursive: true });
  for (const name of ["user", "ed25519", "ecdsa"]) {
    const type = name === "user" ? "ed25519" : name;
    await run("ssh-keygen", ["-q", "-t", type, "-N", "", "-f", name], { cwd });
  }
  const options = [
    `ListenAddress=127.0.0.1:${port}`,
    `HostKey=${keyFile("ed25519")}`,
    `HostKey=${keyFile("ecdsa")}`,
    `AuthorizedKeysFile=${keyFile("user")}.pub`,
    `SetEnv=HOME=${cwd}`,
    'ForceCommand=git-shell -c "$SSH_ORIGINAL_COMMAND"',
    "AuthenticationMethods=publickey",
    "StrictModes=no",
    "PidFile=none",
  ].map((option) => `-o${option}`);
  const listening = Promise.withResolvers<undefined>();
  const child = startChild(SSHD, ["-De", "-f", "/dev/null", ...options], {
    onLine: (line) => line.includes("Server listening") && listening.resolve(undefined),
  });
  const failure = await Promise.race([listening.promise, child.ended]);
  if (failure !== undefined) throw new Error(`sshd did not start: ${failure}`);
  const url = `ssh://${userInfo().username}@127.0.0.1:${port}${directory}`;
  return {
    remote: { ...NO_CREDENTIALS, url, privateKey: await Deno.readTextFile(keyFile("user")) },
    keyFile,
    [Symbol.asyncDispose]: child.close,
  };
}
