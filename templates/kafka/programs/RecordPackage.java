// Written by sdtd; it is overwritten by the next deploy.
package org.apache.kafka.common.record.internal;

/** Kafka 4.3 moved its record classes into this package. With this class it exists in every version, so that Readdress can import both. */
final class RecordPackage {
}
