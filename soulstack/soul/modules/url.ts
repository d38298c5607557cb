// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.url`, which downloads files. A file appears at its path only after it is
 * complete and its checksum is verified.
 *
 * @module
 */

import { dirname } from "node:path";
import { redactUrl } from "../../../lib/base/redact.ts";
import {
  type Content,
  discard,
  hashOf,
  setAttributes,
  sizeOf,
  temporarySiblingPath,
  writeNewFile,
} from "../host/disk.ts";
import { failure, unpredictable } from "../host/failure.ts";
import {
  attributeSteps,
  checkWritable,
  findFile,
  findLinkTarget,
  isOtherUser,
  listDifferences,
  modeForNewFile,
  resolveAttributes,
} from "../host/file_steps.ts";
import { resolveParentPath } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import { checkRequest, exchange } from "../host/http.ts";
import type { Module, Params } from "../host/plan.ts";
import { forgetLines } from "../host/public_lines.ts";
import { narrowForSecret } from "../host/secret_modes.ts";

type Download = Params<"core.url.fetched">;

async function load(params: Download, host: Host, file: string): Promise<void> {
  host.cleanup.adopt(file, discard);
  await exchange(host, params, (status, body) => {
    if (status !== 200) {
      throw failure(
        "status",
        `Cannot download "${redactUrl(params.url)}": the HTTP status is ${status}`,
      );
    }
    return writeNewFile(file, body, {});
  });
}

export const urlModule: Module<"url"> = {
  async "core.url.fetched"(params, host) {
    const { path } = params;
    const url = redactUrl(params.url);
    checkRequest(host, params);
    host.files.get(dirname(path), "directory");
    const now = findFile(host, path);
    const wanted = narrowForSecret(host, path, now, await resolveAttributes(host, params));
    const [algorithm = "sha256", checksum] = params.checksum?.toLowerCase().split(":") ?? [];
    const resultOf = async (content: Content, hash: string) => ({
      path,
      url,
      sha256: algorithm === "sha256" ? hash : await hashOf(content),
      size: sizeOf(content),
    });
    const file = temporarySiblingPath(resolveParentPath(path));
    let hash = checksum;
    const isLoaded = now !== undefined && checksum === undefined;
    if (isLoaded) {
      if (host.isDryRun) {
        host.files.foresee(path, "unknown");
        const known = listDifferences(now, wanted).map((each) => `; it changes the ${each}`);
        throw unpredictable(
          `A dry run does not download: give a checksum to compare the file with${known.join("")}`,
        );
      }
      await load(params, host, file);
      hash = await hashOf({ file });
    }
    if (now && hash === await hashOf(now.content, algorithm)) {
      return {
        steps: attributeSteps(host, path, now, wanted),
        result: await resultOf(now.content, hash),
      };
    }
    const mode = wanted.mode ?? (now?.mode ?? modeForNewFile(host, path)) & 0o777;
    const act = async () => {
      if (!isLoaded) {
        await load(params, host, file);
        hash = await hashOf({ file }, algorithm);
      }
      if (checksum !== undefined && hash !== checksum) {
        throw failure(
          "checksum",
          `Cannot use "${url}": its ${algorithm} is ${hash}, not ${checksum}`,
        );
      }
      const { uid = now?.uid, gid = now?.gid } = wanted;
      await forgetLines(host, path);
      setAttributes(file, { mode, uid, gid, extendedFrom: now && resolveParentPath(path) });
      Deno.renameSync(file, path);
    };
    const foresee = async () => {
      await checkWritable(host, path);
      host.files.foresee(path, "unknown");
    };
    return {
      steps: [{
        summary: [
          `load ${url} to ${path}`,
          ...now ? listDifferences(now, { ...wanted, mode }) : [],
          ...findLinkTarget(host, path) === undefined ? [] : ["replacing a symbolic link"],
        ].join(", "),
        needsRoot: isOtherUser(wanted.uid ?? now?.uid),
        act,
        foresee,
      }],
      result: { path, url, sha256: algorithm === "sha256" && hash || "", size: 0 },
      resultAfter: () => resultOf({ file: path }, hash ?? ""),
    };
  },
};
