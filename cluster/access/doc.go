// Package access knows who calls: the root, whose access keys are configured ([Identities]), and users, whose access keys and
// policies are in the state ([Users]). [Memory] is what one node has seen of them: last uses and refusals.
package access
