// SPDX-License-Identifier: AGPL-3.0-or-later

/** The route that serves every gRPC method of the port as JSON. @module */

import type { DescMethod, DescService } from "@bufbuild/protobuf";
import { methodRequirement } from "../../access/permissions/methods.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import {
  decodeMessage,
  encodeMessage,
  mapStream,
  type Service,
} from "../../lib/rpc/grpc/service.ts";
import { decodeJson } from "./decode.ts";
import { tooLarge } from "./errors.ts";
import { firstOf, pathOf, type Route } from "./route.ts";

/** Anyone can send a body to a method that needs no authentication, and parsing it takes time. */
const MAX_ANONYMOUS_BODY_BYTES = 64 * 1024;

/** Whether a method takes one request, as HTTP does. */
export function hasOneRequest({ methodKind }: DescMethod): boolean {
  return methodKind === "unary" || methodKind === "server_streaming";
}

function definitionOf({ name, methods }: Service): DescService | undefined {
  return name === State.typeName ? State : methods.find(({ desc }) => desc)?.desc?.parent;
}

/** The definitions of the services' methods, by gRPC path. */
export function methodsOf(services: readonly Service[]): Map<string, DescMethod> {
  return new Map(
    services.flatMap((service) =>
      (definitionOf(service)?.methods ?? []).filter(hasOneRequest)
        .map((method) => [`/${service.name}/${method.name}`, method] as const)
    ),
  );
}

/** Creates the route for methods by gRPC path. */
export function createRpcRoute(methods: ReadonlyMap<string, DescMethod>): Route {
  const isAnonymous = (path: string) => methodRequirement(path) === "nothing";
  return {
    method: "POST",
    path: "/rpc/{service}/{method}",
    query: ["timeoutSeconds"],
    hasBody: true,
    async run(request) {
      const path = `/${request.param("service")}/${request.param("method")}`;
      const method = methods.get(path);
      if (method === undefined) {
        const nearest = findNearest(path, methods.keys());
        const advice = nearest ? `did you mean ${nearest}?` : "/api/v1/openapi.json lists them";
        throw new CodedError("notFound", `There is no method ${path.slice(0, 200)}; ${advice}`);
      }
      const { input, output } = method;
      if (isAnonymous(path) && request.bodyBytes > MAX_ANONYMOUS_BODY_BYTES) {
        throw tooLarge(MAX_ANONYMOUS_BODY_BYTES);
      }
      const lines = mapStream(
        request.open(path, () => encodeMessage(input, decodeJson(input, request.body()))),
        (reply) => request.encoder.message(output, decodeMessage(output, reply)),
      );
      return method.methodKind === "unary" ? { json: await firstOf(lines) } : { lines };
    },
    // A service that has two names is described once.
    describe: (schemas) =>
      [...methods].filter(([path, method]) => path === pathOf(method)).map(([path, method]) => ({
        id: `${method.parent.typeName}.${method.name}`,
        tag: method.parent.typeName,
        summary: `Calls the gRPC method ${method.name}`,
        path: `/rpc${path}`,
        body: schemas.message(method.input),
        ...method.methodKind === "unary"
          ? { reply: schemas.message(method.output), query: [] }
          : { line: schemas.message(method.output) },
        isAnonymous: isAnonymous(path),
        hasContext: method.parent === ManagementService,
      })),
  };
}
