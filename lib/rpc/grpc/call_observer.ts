// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks that observe gRPC calls from outside their handlers, for example for tracing. @module */

import type { Logger } from "../../base/log.ts";
import type { BeginSpan } from "./call_tracing.ts";
import type { CallContext, MethodType } from "./service.ts";
import type { Code } from "./status.ts";

/** A method as observers and interceptors see it. */
export interface CalledMethod {
  readonly service: string;
  readonly name: string;
  readonly type: MethodType;
}

/** Is notified of call events. Its methods must not throw. */
export interface CallObserver {
  callStarted?(method: CalledMethod): void;
  callEnded?(method: CalledMethod, code: Code, durationMs: number): void;
  messageReceived?(method: CalledMethod): void;
  messageSent?(method: CalledMethod): void;
  /** A handler threw an error that is not a `CodedError`. */
  panicked?(method: CalledMethod, error: unknown): void;
  /** Starts a tracing span that ends with the call. Calls are not traced when absent. */
  readonly beginSpan?: BeginSpan | undefined;
}

/** Runs before the handler and refuses the call by throwing a `CodedError`. */
export type Interceptor = (context: CallContext, method: CalledMethod) => void | Promise<void>;

/** The services and peer details that all calls of a connection share. */
export interface CallEnvironment {
  readonly log: Logger;
  readonly observer: CallObserver;
  readonly interceptors: readonly Interceptor[];
  readonly remoteAddress: string;
  readonly remotePort: number;
  readonly peerCertificate?: CallContext["peerCertificate"];
}
