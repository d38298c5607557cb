// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The image factory client: uploads and reads schematics, and lists versions, extensions and
 * overlays.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { fetchBuffered } from "../../lib/base/http_client.ts";
import type { Secret } from "../../lib/base/redact.ts";

/** The image factory, which stores schematics and builds images from them. */
export interface ImageFactory {
  /**
   * Uploads a schematic and returns its ID.
   *
   * @throws CodedError `invalidArgument` with the factory's message if it rejects the schematic;
   *   `unavailable` when it is unreachable or its response is invalid.
   */
  upload(schematic: Uint8Array, signal: AbortSignal): Promise<string>;
  /** The text of a schematic; throws as {@linkcode ImageFactory.upload} does. */
  read(id: string, signal: AbortSignal): Promise<string>;
  /** The JSON that lists the system extensions for a version of Talos. */
  extensions(version: string, signal: AbortSignal): Promise<string>;
}

/** Lists the factory's content. Responses and failures are cached for a few seconds. */
export interface FactoryLists {
  names(
    kind: "extensions" | "overlays",
    version: string,
    signal: AbortSignal,
  ): Promise<readonly string[]>;
  /** Lists the Talos versions, without the `v` prefix. */
  versions(signal: AbortSignal): Promise<readonly string[]>;
}

export interface ImageFactoryOptions {
  /** Address of the factory without a slash at the end. */
  readonly baseUrl: string;
  readonly username?: string;
  /** With it, every call uses HTTP basic authentication. */
  readonly password?: Secret | undefined;
  /** The timeout of one call, in milliseconds. */
  readonly timeoutMs?: number;
}

/** A schematic names extensions and kernel arguments: a few kilobytes, and never this much. */
const MAX_SCHEMATIC_BYTES = 1 << 20;
/** The response repeats the schematic, and JSON escaping can expand one character to six. */
const MAX_REPLY_BYTES = 8 * MAX_SCHEMATIC_BYTES;
/** The maximum number of characters of the factory's error that are passed on. */
const MAX_ERROR_LENGTH = 2000;
const TIMEOUT_MS = 30_000;
const SHARED_MS = 20_000;

function readId(text: string): string {
  let id: unknown;
  try {
    id = (JSON.parse(text) as { readonly id?: unknown } | null)?.id;
  } catch {
    id = undefined;
  }
  if (typeof id === "string" && /^[0-9a-f]{64}$/.test(id)) return id;
  throw new CodedError("unavailable", "The reply of the image factory contains no schematic ID");
}

function refusal(what: string, status: number, text: string): CodedError {
  const words = text.replace(/\s+/g, " ").trim().slice(0, MAX_ERROR_LENGTH);
  if (status === 401) {
    return new CodedError(
      "failedPrecondition",
      'The image factory requires valid credentials (status 401): set "imageFactory.username" and ' +
        '"imageFactory.password" in the server configuration',
    );
  }
  const reason = words === "" ? "" : `: ${words}`;
  const message = `The image factory refused ${what} with status ${status}${reason}`;
  return new CodedError(status >= 400 && status < 500 ? "invalidArgument" : "unavailable", message);
}

function readNames(text: string): string[] {
  try {
    return (JSON.parse(text) as (string | { name: unknown })[] | null ?? []).map((item) =>
      typeof item === "string" ? item : String(item.name)
    );
  } catch (cause) {
    throw new CodedError(
      "unavailable",
      "The reply of the image factory is not a list of names in JSON",
      { cause },
    );
  }
}

/**
 * Shares and caches list requests, because all machines of a cluster make the same request at once.
 */
function sharedLists(get: (path: string, signal: AbortSignal) => Promise<string>) {
  const asked = new Map<string, { readonly names: Promise<string[]>; untilMs: number }>();
  return (path: string, signal: AbortSignal): Promise<string[]> => {
    const known = asked.get(path);
    if (known !== undefined && performance.now() < known.untilMs) return known.names;
    const names = get(path, signal).then(readNames).finally(() => {
      entry.untilMs = signal.aborted ? 0 : performance.now() + SHARED_MS;
    });
    const entry = { names, untilMs: Infinity };
    asked.set(path, entry);
    return names;
  };
}

/** Creates a client for one factory. It sends nothing before the first call. */
export function connectImageFactory(
  { baseUrl, username = "", password, timeoutMs = TIMEOUT_MS }: ImageFactoryOptions,
): ImageFactory & FactoryLists {
  const authorization = password && {
    authorization: `Basic ${Buffer.from(`${username}:${password.reveal()}`).toString("base64")}`,
  };
  const call = async (path: string, init: RequestInit, signal: AbortSignal): Promise<string> => {
    const headers = { ...init.headers, ...authorization };
    const request = { ...init, headers, signal, timeoutMs, maxBytes: MAX_REPLY_BYTES };
    const response = await fetchBuffered(`${baseUrl}${path}`, request).catch((cause) => {
      if (codeOf(cause) === "resourceExhausted") {
        throw new CodedError("unavailable", "The reply of the image factory is too long");
      }
      if (signal.aborted) {
        throw new CodedError(
          "cancelled",
          "The call was cancelled before the image factory answered",
        );
      }
      const isLate = codeOf(cause) === "deadlineExceeded";
      const why = isLate ? `did not answer within ${timeoutMs} ms` : "cannot be reached";
      throw new CodedError(
        "unavailable",
        `The image factory at ${baseUrl} ${why}`,
        isLate ? {} : { cause },
      );
    });
    const text = await response.text();
    const what = path.startsWith("/schematics")
      ? "the schematic"
      : `the list of ${path.split("/")[3] ?? "versions"}`;
    if (!response.ok) throw refusal(what, response.status, text);
    return text;
  };
  const list = sharedLists((path, signal) => call(path, {}, signal));
  return {
    names: (kind, version, signal) => list(`/version/v${version}/${kind}/official`, signal),
    versions: async (signal) => {
      const all = await list("/versions", signal);
      const broken = await list("/versions?broken=true", signal);
      // A factory that does not support `broken=true` returns all versions.
      const hidden = all.every((version) => broken.includes(version)) ? [] : broken;
      return all.filter((version) => !hidden.includes(version)).map((version) =>
        version.replace(/^v/, "")
      );
    },
    upload: async (schematic, signal) => {
      if (schematic.length > MAX_SCHEMATIC_BYTES) {
        throw new CodedError(
          "invalidArgument",
          `Cannot upload the schematic: it has ${schematic.length} bytes, ` +
            `the limit is ${MAX_SCHEMATIC_BYTES}`,
        );
      }
      const body = schematic.slice();
      const headers = { "content-type": "application/yaml" };
      return readId(await call("/schematics", { method: "POST", body, headers }, signal));
    },
    extensions: (version, signal) => call(`/version/v${version}/extensions/official`, {}, signal),
    read: (id, signal) => call(`/schematics/${id}`, {}, signal),
  };
}
