// SPDX-License-Identifier: MPL-2.0
//
// This Source Code Form is subject to the terms of the Mozilla Public
// License, v. 2.0. If a copy of the MPL was not distributed with this
// file, You can obtain one at https://mozilla.org/MPL/2.0/.
// @ts-self-types="./client.d.ts"

/**
 * The client of the JSON API, which the npm package exports as `batuta/client`. It is JavaScript,
 * because Node.js does not run TypeScript from a package. `client.d.ts` documents it.
 *
 * @module
 */

export class BatutaError extends Error {
  name = "BatutaError";

  constructor(status, { message, ...fields }) {
    super(message);
    Object.assign(this, fields, { status });
  }
}

function segment(text) {
  // A URL parser would remove these, and so select another route.
  if (typeof text !== "string" || /^\.{0,2}$/.test(text)) {
    throw new TypeError(`${JSON.stringify(text)} is not a valid name or ID`);
  }
  return encodeURIComponent(text);
}

/** A proxy may answer with a page of its own. */
async function errorOf(response) {
  const { status, statusText } = response;
  const json = await response.json().catch(() => undefined);
  if (typeof json?.error?.code === "string") return new BatutaError(status, json.error);
  const code = [502, 503, 504].includes(status) ? "unavailable" : "unknown";
  return new BatutaError(status, { code, message: `HTTP ${status} ${statusText}`.trim() });
}

async function* linesOf(response) {
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  try {
    for (let rest = "", part = await reader.read(); !part.done; part = await reader.read()) {
      const lines = decoder.decode(part.value, { stream: true }).split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop();
      for (const line of lines.filter((each) => each !== "")) {
        const json = JSON.parse(line);
        if (typeof json.error?.code === "string") throw new BatutaError(200, json.error);
        yield json;
      }
    }
  } finally {
    await reader.cancel().catch(() => {});
  }
}

function createSender({ url, token, fetch = globalThis.fetch }) {
  const base = `${String(url).trim().replace(/\/+$/, "")}/api/v1`;
  return async (method, path, body, { signal, cluster, ...query } = {}) => {
    const given = Object.entries(query).filter(([, value]) => value !== undefined);
    const search = String(new URLSearchParams(given));
    const secret = (typeof token === "function" ? await token() : token)?.trim();
    // The error of fetch() would quote the header.
    if (/[^!-~]/.test(secret ?? "")) throw new TypeError("The token has invalid characters");
    const response = await fetch(base + path + (search && `?${search}`), {
      method,
      headers: {
        ...secret && { authorization: `Bearer ${secret}` },
        ...cluster && { context: cluster },
        ...body && { "content-type": "application/json" },
      },
      body: body && JSON.stringify(body),
      // A redirect could turn a write into a GET that succeeds.
      redirect: "error",
      signal,
    });
    if (!response.ok) throw await errorOf(response);
    return response;
  };
}

export function createClient(options) {
  const send = createSender(options);
  const ask = async (...request) => await (await send(...request)).json();
  async function* follow(method, path, body, options) {
    yield* linesOf(await send(method, path, body, options));
  }
  const one = (type, id) => `/resources/${segment(type)}/${segment(id)}`;
  const ofCluster = (name, action) => `/clusters/${segment(name)}/${action}`;
  return {
    async list(type, options) {
      const all = [];
      let next;
      do {
        const query = { ...options, continue: next };
        const page = await ask("GET", `/resources/${segment(type)}`, undefined, query);
        all.push(...page.items);
        next = page.continue;
      } while (next !== undefined);
      return all;
    },
    get: (type, id, options) => ask("GET", one(type, id), undefined, options),
    apply: (type, id, resource, options) => ask("PUT", one(type, id), resource, options),
    patch: (type, id, patch, options) => ask("PATCH", one(type, id), patch, options),
    delete: (type, id, options) => ask("DELETE", one(type, id), undefined, options),
    applyChanges: (changes, options) => ask("POST", "/changes", { changes }, options),
    watch: (type, options) =>
      follow("GET", `/resources/${segment(type)}`, undefined, { ...options, watch: true }),
    progress: (cluster, options) => ask("GET", ofCluster(cluster, "progress"), undefined, options),
    watchProgress: (cluster, options) =>
      follow("GET", ofCluster(cluster, "progress"), undefined, { ...options, watch: true }),
    explain: (type, id, options) =>
      ask("GET", `/explain/${segment(type)}/${segment(id)}`, undefined, options),
    backup: (cluster, options) => ask("POST", ofCluster(cluster, "backup"), undefined, options),
    scale: (cluster, request, options) =>
      ask("POST", ofCluster(cluster, "scale"), request, options),
    upgrade: (cluster, request, options) =>
      ask("POST", ofCluster(cluster, "upgrade"), request, options),
    revert: (change, options) =>
      ask("POST", `/history/${segment(String(change))}/revert`, undefined, options),
    call: (method, request, options) => ask("POST", `/rpc/${method}`, request, options),
    stream: (method, request, options) => follow("POST", `/rpc/${method}`, request, options),
  };
}
