// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the web interface: static files under `/ui/files/`, the manual under `/ui/help/`, and the
 * single HTML page for every other path under `/ui/`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { extname } from "node:path";
import { gunzipSync } from "node:zlib";
import { browserReply, redirect } from "../../access/sign_in/browser.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { HttpReply, HttpRequest, HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { HELP_PATH, helpFile, START_PAGE, type UiSource } from "./files.ts";

/** Dependencies of the web interface routes. */
export interface UiOptions {
  readonly source: UiSource;
  readonly mustSignIn: (request: HttpRequest) => boolean;
  readonly log: Logger;
  /** The file that is served for every view. */
  readonly startPage?: string;
}

const FILES = "/ui/files/";

const POLICY = "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'self'; " +
  "frame-ancestors 'none'";

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".json": "application/json",
  ".png": "image/png",
  ".gz": "application/gzip",
};

/** Creates the HTTP routes of the web interface. */
export function createUiRoutes(
  { source, mustSignIn, log, startPage = START_PAGE }: UiOptions,
): HttpRoutes {
  let logged = "";
  const serve = async (
    request: HttpRequest,
    name: string,
    missing = "File not found: reload the page",
  ): Promise<HttpReply> => {
    const type = /^\w[\w.-]{0,100}$/.test(name) ? TYPES[extname(name)] : undefined;
    try {
      const bytes = type && await source(name);
      if (type && bytes) return fileReply(request, name, type, bytes);
      return browserReply(404, "text/plain", `${missing}\n`);
    } catch (error) {
      if (logged !== String(error)) log.error("web interface is not available", { error });
      logged = String(error);
      const text =
        "The web interface is not available: see the server log for the cause. The API is not affected.\n";
      return browserReply(503, "text/plain", text, { refresh: "15" });
    }
  };
  return {
    "/": () => redirect("/ui/"),
    "/ui": ({ path }) => redirect(path.replace("/ui", "/ui/")),
    "/ui/*": (request) => {
      const [path = ""] = request.path.split("?", 1);
      if (path.startsWith(FILES)) return serve(request, path.slice(FILES.length));
      // The manual is public, so that it can help a user who cannot sign in.
      if (`${path}/`.startsWith(HELP_PATH)) {
        const page = path.slice(HELP_PATH.length).replace(/\/$|\.md$/, "");
        return serve(request, helpFile(page), `The manual has no such page: see ${HELP_PATH}`);
      }
      if (mustSignIn(request)) return redirect(`/auth/?next=${encodeURIComponent(request.path)}`);
      return serve(request, startPage);
    },
  };
}

function fileReply(
  { metadata }: HttpRequest,
  name: string,
  contentType: string,
  gzip: Uint8Array,
): HttpReply {
  const tag = `"${createHash("sha256").update(gzip).digest("base64url").slice(0, 22)}"`;
  const isHashed = /-[A-Z0-9]{8}\.\w+$/.test(name);
  const { headers = {} } = browserReply(200, "", "", {
    "content-security-policy": POLICY,
    "cache-control": isHashed ? "public, max-age=31536000, immutable" : "no-cache",
    // The ETag is weak because it is the same with and without compression.
    etag: `W/${tag}`,
    vary: "accept-encoding",
  });
  const reply = { status: 200, contentType, headers, body: gzip };
  if (metadata.getAll("if-none-match").join().includes(tag)) {
    return { ...reply, status: 304, body: "" };
  }
  if (name.endsWith(".gz")) return reply;
  const takesGzip = metadata.getAll("accept-encoding").join().split(",")
    .some((coding) => /^gzip(?: *; *q=(?:1|0\.0*[1-9]).*)?$/i.test(coding.trim()));
  if (!takesGzip) return { ...reply, body: gunzipSync(gzip) };
  return { ...reply, headers: { ...headers, "content-encoding": "gzip" } };
}
