// SPDX-License-Identifier: AGPL-3.0-or-later

/** The reasons that the engine itself reports for any controller. @module */

import { defineReasons } from "../base/reason.ts";

function errorText(error: string): string {
  return error;
}

function repair(description: string) {
  return { description, loss: { loss: "none", loses: "nothing" } } as const;
}

/** Reasons of the controller engine. */
export const EngineReason = defineReasons({
  ActionInProgress: {
    severity: "progress",
    isSummary: true,
    message: "a request is in progress",
    description: "A controller has sent a request to a machine, a cluster or another service.",
    outlook: "Batuta continues when the request completes.",
  },
  CleanupInProgress: {
    severity: "progress",
    isSummary: true,
    message: "cleanup is in progress",
    description: "A controller is cleaning up after a resource that is being deleted.",
    outlook: "Batuta continues when the cleanup completes.",
  },
  WaitingForFinalizers: {
    severity: "progress",
    isSummary: true,
    message: (type: string, id: string, others: number) =>
      `waiting for ${type} "${id}"${others === 0 ? "" : ` and ${others} more`} to be deleted`,
    description: "A dependent resource is being deleted and still has finalizers.",
    outlook: "Batuta continues when the dependent resource is deleted.",
  },
  WaitingForStateStore: {
    severity: "progress",
    message: "the server cannot write its state",
    description: "The server changes no machine or cluster while it cannot record the change.",
    outlook:
      'Run "batuta ctl doctor" for the cause. Batuta continues when the store accepts writes.',
  },
  NotApplicable: {
    severity: "progress",
    isSummary: true,
    message: (why: string) => why,
    description: "A controller has nothing to create for this resource. This is not an error.",
    outlook: "No action is needed.",
  },
  TargetUnreachable: {
    severity: "progress",
    message: errorText,
    description: "A request could not be delivered or timed out. This is normal during a reboot.",
    outlook: "Batuta retries automatically.",
  },
  RetryingAfterError: {
    severity: "progress",
    message: errorText,
    description: "An attempt failed with an error that is usually temporary.",
    outlook: "Batuta retries automatically.",
  },
  TargetStillUnreachable: {
    severity: "actionRequired",
    message: errorText,
    description: "Eight or more requests in a row could not be delivered or timed out.",
    remedies: [
      repair("Check that the machine or service is running and reachable. Batuta keeps retrying."),
    ],
  },
  RepeatedFailure: {
    severity: "actionRequired",
    message: errorText,
    description: "Eight or more attempts in a row failed.",
    remedies: [repair("Fix the cause that the error names. Batuta keeps retrying.")],
  },
  RequestRejected: {
    severity: "actionRequired",
    message: errorText,
    description:
      "A request was rejected as invalid or unsupported, so a retry is unlikely to help.",
    remedies: [repair("Fix the cause that the error names. Batuta keeps retrying.")],
  },
  ReconcileStopped: {
    severity: "actionRequired",
    message: errorText,
    description: "A controller met a permanent or internal error and stopped retrying.",
    remedies: [repair(
      "Fix the cause that the error names, or report a bug with the server log. " +
        "Batuta retries when a related resource changes.",
    )],
  },
});
