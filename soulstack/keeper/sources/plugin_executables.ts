// SPDX-License-Identifier: AGPL-3.0-or-later

/** Answers the requests of agents for plug-ins from Git, and for Ansible's code. @module */

import { createHash } from "node:crypto";
import { gzipSync } from "node:zlib";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type {
  PluginChunkSchema,
  PluginRequest,
  PluginSource,
  RenderedTask,
} from "../../../proto/gen/soul/keeper_pb.ts";
import {
  CACHE_TAG,
  DIGEST_DOWNLOAD,
  listPackages,
  PACKAGE_DOWNLOAD,
  type RoleBundle,
} from "../../destiny/modules/ansible_role.ts";
import { ANSIBLE, ANSIBLE_DOWNLOAD, ROLE } from "../../destiny/modules/ansible_states.ts";
import { readAnsibleFiles } from "./ansible.ts";
import { readPackageArchive, readPackageDigest } from "./ansible_packages.ts";
import type { Git } from "./git.ts";

const CHUNK_BYTES = 1 << 20;
/** An executable stays in memory for this long after the last request for it. */
const KEEP_MS = 60_000;

function packagesOf({ module, params }: RenderedTask): string[] {
  const bundle: RoleBundle = Object(params?.bundle);
  return module === ROLE && bundle.collections ? listPackages(bundle) : [];
}

export class PluginExecutables implements Disposable {
  readonly #git: Git;
  readonly #cache = new Map<
    string,
    { bytes: Promise<Uint8Array>; timer: ReturnType<typeof setTimeout> }
  >();

  constructor(git: Git) {
    this.#git = git;
  }

  /** An agent gets only the executables of `tasks`, which are those of its request. Never rejects. */
  async answer(
    { sha256, offset }: PluginRequest,
    tasks: readonly RenderedTask[],
  ): Promise<MessageInitShape<typeof PluginChunkSchema>> {
    const found = this.#find(sha256, tasks);
    if (found === undefined) return { sha256, offset, error: "No task of the request uses it" };
    try {
      const [bytes, end] = [await found, offset + CHUNK_BYTES];
      return { sha256, offset, data: bytes.subarray(offset, end), isLast: end >= bytes.length };
    } catch (error) {
      return { sha256, offset, error: formatError(error) };
    }
  }

  #find(sha256: string, tasks: readonly RenderedTask[]): Promise<Uint8Array> | undefined {
    const [archive, tag] = sha256.split(/@(.*)/s);
    const isValidTag = tag === undefined || CACHE_TAG.test(tag);
    for (const name of tasks.flatMap(packagesOf)) {
      if (sha256 === DIGEST_DOWNLOAD + name) {
        return this.#get(sha256, () => readPackageDigest(name));
      }
      if (archive === PACKAGE_DOWNLOAD + name && isValidTag) {
        return this.#get(sha256, () => readPackageArchive(name, tag));
      }
    }
    if (sha256.startsWith(ANSIBLE_DOWNLOAD)) {
      const name = sha256.slice(ANSIBLE_DOWNLOAD.length);
      const isUsed = tasks.some(({ module, params }) =>
        module === ANSIBLE && (params?.module === name || /^\w+\.\w+$/.test(name))
      );
      const read = async () => gzipSync(JSON.stringify(await readAnsibleFiles(name)), { level: 1 });
      return isUsed ? this.#get(sha256, read) : undefined;
    }
    const source = tasks.find(({ plugin }) => plugin?.sha256 === sha256 && plugin.source)?.plugin
      ?.source;
    const key = JSON.stringify([source?.git, source?.ref, source?.file, sha256]);
    return source && this.#get(key, () => this.#read(source, sha256));
  }

  #get(key: string, read: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const forget = () => {
      clearTimeout(this.#cache.get(key)?.timer);
      this.#cache.delete(key);
    };
    const bytes = this.#cache.get(key)?.bytes ?? read();
    forget();
    const timer = setTimeout(forget, KEEP_MS).unref();
    this.#cache.set(key, { bytes, timer });
    bytes.catch(forget);
    return bytes;
  }

  async #read({ git, ref, file }: PluginSource, sha256: string): Promise<Uint8Array> {
    const bytes = await this.#git.readFile(git, ref, file);
    const digest = createHash("sha256").update(bytes).digest("hex");
    if (digest === sha256) return bytes;
    throw new CodedError(
      "failedPrecondition",
      `"${file}" of "${git}" at "${ref}" has the SHA-256 digest ${digest}, but ${sha256} is pinned: correct the ref or the pin`,
    );
  }

  [Symbol.dispose](): void {
    for (const { timer } of this.#cache.values()) clearTimeout(timer);
    this.#cache.clear();
  }
}
