import { ProposalDropped } from '@robustmq/raft-core';

/** @returns false if Raft dropped the proposal */
export function tryPropose(propose: () => void): boolean {
  try {
    propose();
    return true;
  } catch (error) {
    if (error instanceof ProposalDropped) return false;
    throw error;
  }
}
