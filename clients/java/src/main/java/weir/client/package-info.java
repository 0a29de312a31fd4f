/** The client of weir. Begin with {@link weir.client.WeirClient}. */
package weir.client;
