// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Assembles container images from the host's packages, and serves them as a read-only registry. An
 * image is found by the last part of its name, under any registry and tag.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { runScript } from "./namespaces.ts";
import { findAll } from "./programs.ts";

/** `add` copies programs with their libraries. `applets` links BusyBox's other commands. */
const PRELUDE = `
mkdir -p "$1/usr/bin" "$1/etc"; cd "$1"; mkdir -m 1777 tmp; ln -s usr/bin bin
libraries() { ldd "$@" 2>/dev/null | grep -o '/[^ ]* ' | sort -u | xargs -r cp -L --parents -t .; }
add() { for name; do path=$(command -v "$name"); cp "$path" usr/bin; libraries "$path"; done; }
applets() {
  add busybox
  for name in $(busybox --list); do [ -e "bin/$name" ] || ln -s busybox "bin/$name"; done
}
`;

const PACK = 'tar -cf "$1.tar" .; cd ..; rm -r "$1"';

/** The script that fills each image. `$2` is the path of `program`. */
const RECIPES: Readonly<Record<string, { readonly script: string; readonly program?: string }>> = {
  pause: { script: "add sleep" },
  busybox: { script: "applets" },
  // Only what every variant of Talos's kubelet image has.
  kubelet: {
    script: `add sh perl; cp -r --parents /usr/lib/*/perl-base .
      libraries $(find usr/lib -path '*perl-base*' -name '*.so')`,
  },
  coredns: { script: 'add "$2"', program: "coredns" },
  // Without protocol names, a restarted kube-proxy takes its own rules for leftovers.
  "kube-proxy": {
    script: 'add "$2" nft; printf "tcp 6\\nudp 17\\n" >etc/protocols',
    program: "kube-proxy",
  },
  flannel: { script: 'add "$2" sh ip bridge nft; applets', program: "kubectl" },
};

/** The control plane runs outside the nodes, so its static pods only idle. */
const IDLE = /^kube-(?:apiserver|controller-manager|scheduler)$/;

const TYPE = "application/vnd.oci.image";

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
  readonly size: number;
}

/** The manifest of each image. Blobs and manifests are files that are named by their digest. */
export type Images = ReadonlyMap<string, Descriptor>;

/** Builds all images in a directory. */
export async function buildImages(directory: string): Promise<Images> {
  const store = async (type: string, file: string): Promise<Descriptor> => {
    const hash = createHash("sha256");
    for await (const part of (await Deno.open(file)).readable) hash.update(part);
    const [digest, { size }] = [`sha256:${hash.digest("hex")}`, await Deno.stat(file)];
    await Deno.rename(file, `${directory}/${digest}`);
    return { mediaType: `${TYPE}.${type}`, digest, size };
  };
  const built = Object.entries(RECIPES).map(async ([name, { script, program }]) => {
    const root = `${directory}/${name}`;
    const storeJson = async (type: string, value: object): Promise<Descriptor> => {
      await Deno.writeTextFile(root, JSON.stringify(value));
      return await store(`${type}.v1+json`, root);
    };
    const paths = program === undefined ? [] : findAll(program);
    await runScript([], `umask 022${PRELUDE}${script}\n${PACK}`, root, ...paths);
    const layer = await store("layer.v1.tar", `${root}.tar`);
    const config = await storeJson("config", {
      os: "linux",
      architecture: Deno.build.arch === "x86_64" ? "amd64" : "arm64",
      config: { Env: ["PATH=/usr/bin"], Cmd: ["sleep", "infinity"] },
      rootfs: { type: "layers", diff_ids: [layer.digest] },
    });
    const mediaType = `${TYPE}.manifest.v1+json`;
    const manifest = { schemaVersion: 2, mediaType, config, layers: [layer] };
    return [name, await storeJson("manifest", manifest)] as const;
  });
  return new Map(await Promise.all(built));
}

/** The manifest for a repository or an image reference. */
export function findImage(images: Images, reference: string): Descriptor | undefined {
  const name = reference.replace(/.*\//, "").replace(/[:@].*/, "");
  return images.get(IDLE.test(name) ? "pause" : name);
}

/** Answers a pull. Any other path is a web page. The mirror `without-NAME.example.org` lacks one image. */
export async function answerPull(
  directory: string,
  images: Images,
  request: Request,
): Promise<Response> {
  const [, repository, kind, reference = ""] = /^\/v2\/(.+)\/(manifests|blobs)\/([\w:][\w.:-]*)$/
    .exec(new URL(request.url).pathname) ?? [];
  if (repository === undefined) return new Response("ok\n");
  if (request.headers.get("host") === `without-${repository.replace(/.*\//, "")}.example.org`) {
    return new Response(null, { status: 404 });
  }
  const digest = reference.includes(":") ? reference : findImage(images, repository)?.digest;
  const file = `${directory}/${digest}`;
  const stat = await Deno.stat(file).catch(() => undefined);
  if (digest === undefined || stat === undefined) return new Response(null, { status: 404 });
  return new Response(request.method === "HEAD" ? null : (await Deno.open(file)).readable, {
    headers: {
      "content-type": kind === "blobs" ? "application/octet-stream" : `${TYPE}.manifest.v1+json`,
      "content-length": String(stat.size),
      "docker-content-digest": digest,
    },
  });
}
