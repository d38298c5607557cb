// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.file`, which manages whole files and symbolic links. @module */

import { Buffer, isUtf8 } from "node:buffer";
import { dirname, resolve } from "node:path";
import { type FileStream, parseStream } from "../../destiny/modules/file_streams.ts";
import { bytesOf, sizeOf } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import {
  digestOf,
  FILE_MODE,
  fileRemovalSteps,
  fileSteps,
  findFile,
  formatMode,
  linkSteps,
  modeForNewFile,
  resolveAttributes,
} from "../host/file_steps.ts";
import { resolveParentPath } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import type { Module, Params } from "../host/plan.ts";
import type { Origin } from "../host/public_lines.ts";
import { narrowForSecret } from "../host/secret_modes.ts";

const MAX_READ_MIB = 1;

function givenContent(
  { content, content_base64, stream }: Params<"core.file.present">,
): Uint8Array | FileStream | undefined {
  if (content !== undefined) return new TextEncoder().encode(content);
  if (content_base64 !== undefined) return Uint8Array.fromBase64(content_base64);
  return stream === undefined ? undefined : parseStream(stream);
}

/** Whether every user can enter a directory and all those above it. */
function isOpenToAll(host: Host, directory: string): boolean {
  if (directory === "/") return true;
  const { mode = 0 } = host.files.find(directory) ?? {};
  return (mode & 0o001) !== 0 && isOpenToAll(host, dirname(directory));
}

export const fileModule: Module<"file"> = {
  async "core.file.present"(params, host) {
    const { path, src, validate } = params;
    const wanted = await resolveAttributes(host, params);
    const source = src === undefined ? undefined : host.files.get(src, "file");
    const given = givenContent(params);
    const content = given ??
      (source ?? host.files.findKind(path, "file"))?.content ?? new Uint8Array();
    const now = findFile(host, path);
    // A new copy inherits the source's mode, so that a copy of a private key stays private.
    const newMode = modeForNewFile(host, path, (source?.mode ?? FILE_MODE) & 0o755);
    const addsNothing = (given ?? source) === undefined;
    const copiesSecret = source !== undefined && (source.mode & 0o004) === 0;
    const writer = copiesSecret ? { ...host, hasSecret: true } : host;
    const narrowed = addsNothing ? wanted : narrowForSecret(writer, path, now, wanted);
    const mode = narrowed.mode ?? now?.mode ?? newMode;
    const origin: Origin = src !== undefined && source
      ? { kind: "copy", path: src, source }
      : { kind: addsNothing ? "edit" : "task" };
    return {
      steps: await fileSteps(host, path, content, now ? narrowed : { ...wanted, mode }, {
        validate,
        origin,
        addsNothing,
      }),
      result: { path, sha256: await digestOf(content), mode: formatMode(mode) },
    };
  },

  async "core.file.symlink"({ path, target, force, owner, group }, host) {
    if (findFile(host, path) && !force) {
      throw failure(
        "wrong_kind",
        `Cannot make "${path}" a symbolic link: it is a file; set force to replace it`,
      );
    }
    if (resolve(dirname(path), target) === resolve(path)) {
      throw failure("invalid_params", `Cannot link "${path}" to itself: name another target`);
    }
    const wanted = await resolveAttributes(host, { owner, group, mode: undefined });
    return { steps: linkSteps(host, path, target, wanted), result: { path, target } };
  },

  "core.file.read"({ path }, host) {
    const { content, mode } = host.files.get(path, "file");
    if (sizeOf(content) > MAX_READ_MIB << 20) {
      throw failure(
        "too_large",
        `Cannot read "${path}": it has ${
          sizeOf(content)
        } bytes, and the limit is ${MAX_READ_MIB} MiB`,
      );
    }
    const bytes = Buffer.from(bytesOf(content));
    const text = isUtf8(bytes) && !bytes.includes(0) ? bytes.toString() : null;
    const result = {
      path,
      content: text,
      content_base64: bytes.toBase64(),
      world_readable: (mode & 0o004) !== 0 && isOpenToAll(host, dirname(resolveParentPath(path))),
    };
    return { steps: [], result };
  },

  "core.file.absent": async ({ path }, host) => ({
    steps: await fileRemovalSteps(host, path),
    result: { path },
  }),
};
