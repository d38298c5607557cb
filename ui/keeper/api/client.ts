// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Calls the Keeper's REST API. The token is sent only in the `Authorization` header.
 *
 * @module
 */

import { CodedError, detailOf, type ErrorCode } from "../../../lib/base/errors.ts";
import { type Cell, createCell } from "../../core/connection/store.ts";
import { capitalize } from "../../core/text/format.ts";

/** One violation in a refused request. */
export interface Fault {
  readonly path: string;
  readonly message: string;
  readonly input?: { readonly path: string; readonly rule: string };
}

/** The API as one signed-in operator. Methods throw `CodedError`. */
export interface Client {
  get<T>(path: string, signal?: AbortSignal): Promise<T>;
  send<T>(method: "POST" | "PATCH" | "DELETE", path: string, body?: object): Promise<T>;
  /** Counts the changes sent from this tab, after which pages load their data again. */
  readonly changes: Cell<number>;
}

const CODES: Readonly<Record<number, ErrorCode>> = {
  400: "invalidArgument",
  401: "unauthenticated",
  403: "permissionDenied",
  404: "notFound",
  409: "conflict",
  410: "notFound",
  413: "invalidArgument",
  422: "invalidArgument",
  429: "resourceExhausted",
  500: "internal",
};

/** Longer than the Keeper waits for Git by default. */
const TIMEOUT_MS = 150_000;

/** Appends the parameters that have a value to a path. */
export function withQuery(
  path: string,
  parameters: Readonly<Record<string, string | number | boolean | undefined>>,
): string {
  const query = new URLSearchParams(
    Object.entries(parameters).flatMap(([name, value]) =>
      value === undefined || value === "" ? [] : [[name, String(value)]]
    ),
  );
  return query.size === 0 ? path : `${path}${path.includes("?") ? "&" : "?"}${query}`;
}

/** Returns the violations for which the Keeper refused a request. */
export function faultsOf(error: unknown): readonly Fault[] {
  return detailOf(error, "faults") as Fault[] | undefined ?? [];
}

/** Describes a violation of an input, of a request field such as `covens.0`, or in a source file. */
export function describeFault({ path, message, input }: Fault): string {
  if (input) return `${input.path.slice(2)} ${input.rule}`;
  if (/:\d+:\d+$/.test(path)) return `${message.replace(/^\w+: /, "")} (${path})`;
  const field = path === "q" ? "filter" : path.replace(/^\$\.|\.\d+$/g, "").replaceAll("_", " ");
  return `${capitalize(field)}: ${message}`;
}

/** Whether the Keeper may have carried out a change, although its reply has not arrived. */
export function isInDoubt(error: unknown): boolean {
  return detailOf(error, "isInDoubt") === true;
}

/** Whether another user has changed what a form has edited. */
export function isEditConflict(error: unknown): boolean {
  return String(detailOf(error, "type")).endsWith("/edit-conflict");
}

function unanswered({ method }: RequestInit, cause: unknown): CodedError {
  const details = { isInDoubt: method !== undefined };
  return new CodedError("unavailable", "The Keeper does not answer", { cause, details });
}

/** Creates a client. `onRejected` is called when the Keeper does not accept the token. */
export function createClient(token: string, onRejected: (reason: string) => void): Client {
  const call = async <T>(path: string, init: RequestInit): Promise<T> => {
    const response = await fetch(`/v1${path}`, {
      ...init,
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      redirect: "error",
      signal: AbortSignal.any([
        AbortSignal.timeout(TIMEOUT_MS),
        ...init.signal ? [init.signal] : [],
      ]),
    }).catch((cause) => {
      throw unanswered(init, cause);
    });
    if (response.status === 204) return undefined as T;
    if (response.ok) {
      return await response.json().catch((cause) => Promise.reject(unanswered(init, cause)));
    }
    // A proxy in front of the Keeper may answer with a page instead of JSON.
    const { detail = `The HTTP status is ${response.status}`, errors, type } = await response.json()
      .catch(() => ({}));
    if (response.status === 401) onRejected(detail);
    throw new CodedError(CODES[response.status] ?? "unavailable", detail, {
      details: { type, faults: errors, isInDoubt: init.method && !type && response.status >= 500 },
    });
  };
  const changes = createCell(0);
  return {
    changes,
    get: (path, signal) => call(path, { signal: signal ?? null }),
    send: <T>(method: string, path: string, body?: object) =>
      call<T>(path, { method, body: body ? JSON.stringify(body) : null })
        .finally(() => changes.set(changes.get() + 1)),
  };
}
