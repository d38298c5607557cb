// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tests `batuta bundle` and the registry with real clients and a real origin. @module */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { listResources } from "../../lib/cosi/typed.ts";
import { listNames } from "../../adapters/registry/blobs.ts";
import { temporaryDirectory } from "../../adapters/registry/testing.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { DICTIONARY_PATH } from "../../lib/lang/zstd/testing.ts";
import { isDictionary } from "../../server/config/dictionary_file.ts";
import { assertShown } from "../support/manual_output.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { within } from "../support/server_process.ts";
import { BATUTA } from "../support/program.ts";
import { startDockerRegistry } from "../support/docker_registry.ts";
import { startOfflineSite } from "./offline_site.ts";
import { OFFLINE_FACTORY, startUpstream } from "../support/small_bundle.ts";

const DEADLINE_MS = 120_000;

async function setUp() {
  await using stack = new AsyncDisposableStack();
  const { path: directory } = stack.use(temporaryDirectory());
  const upstream = stack.use(await startUpstream());
  const origin = stack.use(await startDockerRegistry(directory));
  const pullThrough = { origins: [origin.host] };
  const site = stack.use(await startOfflineSite(directory, { pullThrough }));
  const run = async (program: string, ...args: string[]) =>
    (await runProgram(program, args, { cwd: directory, env: { DOCKER_CONFIG: directory } })).trim();
  const bundle = (...args: string[]) => run(...BATUTA, "bundle", ...args);
  const offered = () =>
    listResources(site.state, OfferedTalosVersion).map(({ spec }) =>
      `${spec.version} runs ${spec.compatibleKubernetesVersions}`
    ).join("; ");
  const mirror = `127.0.0.1:${site.registryPort}`;
  return Object.assign(stack.move(), {
    directory,
    upstream,
    origin,
    site,
    run,
    bundle,
    offered,
    mirror,
  });
}

type Setup = Awaited<ReturnType<typeof setUp>>;

async function create({ upstream, origin, site, run, bundle, directory }: Setup): Promise<void> {
  const source = new URL(upstream.registryUrl).host;
  await run("crane", "copy", `${source}/app:1`, `${origin.host}/team/app:1`);
  const output = await bundle(
    ...["create", "site.tar", "--distribution", "talos", "--factory", OFFLINE_FACTORY],
    ...["--talos", "v1.12.11, 1.13.9", "--kubernetes", "1.34.1,1.36.0", "--arch", "AMD64,arm64,"],
    ...["--join-url", `${site.joinUrl}?jointoken=do-not-leak`, "--extensions", "iscsi-tools"],
    ...["--image", "registry.example.org/team/app:1", "--system-images", upstream.releaseNotes],
    ...["--mirror", `*=${upstream.registryUrl}`],
    ...["--mirror", `registry.example.org=http://${origin.host}`],
    ...["--mirror", `${new URL(OFFLINE_FACTORY).host}=${upstream.factoryUrl}`],
    ...DICTIONARY_PATH === "" ? ["--no-dictionary"] : ["--dictionary", DICTIONARY_PATH],
  );
  const [sum] = (await run("sha256sum", "site.tar")).split(" ");
  match(output, new RegExp(`^Wrote site.tar: 20 images, .*\nSHA-256: ${sum}$`));
  const content = await Deno.readTextFile(`${directory}/site.tar`);
  ok(content.includes(`siderolink.api=${site.joinUrl}`) && !content.includes("do-not-leak"));
  ok(!(await listNames(directory)).includes("site.tar.partial"));
}

async function pull({ origin, run, mirror }: Setup): Promise<void> {
  const image = `${mirror}/registry.example.org/team/app:1`;
  const digest = await run("crane", "digest", `${origin.host}/team/app:1`);
  strictEqual(await run("crane", "digest", image), digest);
  match(await run("crane", "validate", "--remote", image), /^PASS/);
  strictEqual(await run("crane", "ls", `${mirror}/kube-apiserver`), "v1.34.1\nv1.36.0");
  const copy = ["--insecure-policy", "copy", "--all", "--src-tls-verify=false"];
  await run("skopeo", ...copy, `docker://${mirror}/registry.k8s.io/pause:3.10.1`, "dir:pause");
  await run("skopeo", ...copy, "oci-archive:site.tar:registry.k8s.io/pause:3.10.1", "dir:layout");
  await rejects(run("crane", "digest", `${mirror}/registry.k8s.io/pause:9`), /no imported bundle/);
  await rejects(run("crane", "tag", image, "2"), /read-only/);
}

async function pullThrough({ origin, mirror, run, directory }: Setup): Promise<void> {
  await Deno.writeTextFile(`${directory}/file`, "only at the origin");
  await run("tar", "-cf", "layer.tar", "file");
  const image = await run("crane", "append", "-f", "layer.tar", "-t", `${origin.host}/other:1`);
  const get = async (path: string) => {
    const response = await fetch(`http://${mirror}/v2/other/${path}?ns=${origin.host}`);
    strictEqual(response.status, 200);
    return await response.bytes();
  };
  const manifest = JSON.parse(new TextDecoder().decode(await get("manifests/1")));
  const layer = await get(`blobs/${manifest.layers[0].digest}`);
  strictEqual(layer.length, manifest.layers[0].size);
  await origin[Symbol.asyncDispose]();
  deepStrictEqual(await get("manifests/1"), await get(`manifests/${image.split("@")[1]}`));
  deepStrictEqual(await get(`blobs/${manifest.layers[0].digest}`), layer);
}

/** Runs in the file of the offline cluster, so that the server's modules are loaded once. */
export const REAL_CLIENTS_TEST: Deno.TestDefinition = {
  name: "a bundle goes from real registries to a running server, and crane and skopeo pull from it",
  ignore: !["crane", "skopeo", "docker-registry"].every(hasProgram),
  async fn() {
    await using setup = await setUp();
    const { bundle, offered, directory } = setup;
    const config = ["--config", setup.site.configPath];
    await create(setup);
    strictEqual(offered(), "");
    const imported = await bundle("import", "site.tar", ...config);
    assertShown("docs/install/air-gapped.md", "Imported bundle", imported);
    const expected = "1.12.11 runs 1.34.1; 1.13.9 runs 1.34.1,1.36.0";
    await within(DEADLINE_MS, "the versions are offered", () => offered() === expected);
    ok(DICTIONARY_PATH === "" || isDictionary(await Deno.readFile(`${directory}/config.1.zdict`)));
    const list = await bundle("list", ...config);
    match(list, /^site .* 20 +complete$/m);
    match(list, /^1\.12\.11 +1\.34\.1 +amd64,arm64 +none; siderolabs\/iscsi-tools$/m);
    await pull(setup);
    await pullThrough(setup);
    match(await bundle("remove", "site", ...config), /No version is complete/);
    await within(DEADLINE_MS, "the versions are withdrawn", () => offered() === "");
    deepStrictEqual(await listNames(`${directory}/registry/blobs/sha256`), []);
  },
};
