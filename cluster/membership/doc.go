// Package membership groups what decides who belongs to a region: the list of its nodes (roster), how a node joins
// (join, joinsecret), its certificate authority (authority), and the connections between its nodes (transport,
// clusterpb).
package membership
