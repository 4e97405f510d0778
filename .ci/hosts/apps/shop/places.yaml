# The completed draft of the application's places.
places:
  - {table: public.shop_file, key: id, column: dek, context-from: [tenant=tenant_id]}
  - {table: public.shop_historicalinvoice, key: history_id, column: dek, context-from: [tenant=tenant_id]}
  - {table: public.shop_invoice, key: id, column: dek, context-from: [tenant=tenant_id]}
  - {table: public.shop_job, key: id, column: doc, extract: "doc->>'dek'", context-from: [tenant=tenant_id]}
  - table: public.shop_mailbox
    key: id
    column: keyring
    extract: keyring->{i}->>'dek'
    context-from: [tenant=tenant_id, "gen=keyring->{i}->>'gen'"]
  - table: public.shop_token
    key: id
    column: dek
    extract: split_part(dek, ':', 2)
    context-from: [tenant=tenant_id]
