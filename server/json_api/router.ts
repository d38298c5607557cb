// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the route of a request. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import { invalid } from "./decode.ts";
import { apiError } from "./errors.ts";
import { BASE_PATH, type Route } from "./route.ts";
import { findType } from "./types_by_name.ts";

/** A route, and the values of its path parameters. */
interface Match {
  readonly route: Route;
  readonly params: ReadonlyMap<string, string>;
}

function segmentsOf(path: string): string[] {
  try {
    return path.split("/").map(decodeURIComponent);
  } catch {
    throw invalid("the path is not percent-encoded UTF-8");
  }
}

function match(route: Route, segments: readonly string[]): Match | undefined {
  const pattern = (BASE_PATH + route.path).split("/");
  const params = new Map<string, string>();
  const isMatch = pattern.length === segments.length && pattern.every((part, at) => {
    const segment = segments[at] ?? "";
    if (!part.startsWith("{")) return part === segment;
    params.set(part.slice(1, -1), segment);
    return segment !== "";
  });
  return isMatch ? { route, params } : undefined;
}

/** Throws an error with the status 404 or 405 if there is no route. */
export function findRoute(routes: readonly Route[], method: string, path: string): Match {
  const segments = segmentsOf(path);
  const matches = routes.flatMap((route) => match(route, segments) ?? []);
  const found = matches.find(({ route }) => route.method === method);
  if (found !== undefined) return found;
  const shown = path.slice(0, 200);
  if (matches.length > 0) {
    const allow = matches.map(({ route }) => route.method).join(", ");
    const message = `Cannot ${method.slice(0, 20)} ${shown}: use ${allow}`;
    throw apiError("invalidArgument", message, { status: 405, headers: { allow } });
  }
  const similar = routes.map((route) =>
    (BASE_PATH + route.path).split("/")
      .map((part, at) => part.startsWith("{") && shown.split("/")[at] || part).join("/")
  );
  const [type = ""] = shown.slice(BASE_PATH.length + 1).split("/");
  const nearest = findType(type)
    ? shown.replace(BASE_PATH, `${BASE_PATH}/resources`)
    : findNearest(shown, similar);
  const advice = nearest ? `did you mean ${nearest}?` : `${BASE_PATH}/openapi.json lists them`;
  throw new CodedError("notFound", `There is no route ${shown}; ${advice}`);
}
