- hosts: localhost
  gather_facts: false
  vars:
    account: "arn:aws:iam::{{ created.aws_account_id }}"
    key_policy:
      Version: "2012-10-17"
      Statement:
        - { Effect: Allow, Principal: { AWS: "{{ account }}:root" }, Action: "kms:*", Resource: "*" }
        - { Effect: Allow, Principal: { AWS: "{{ account }}:user/app" }, Action: "kms:Encrypt", Resource: "*" }
  tasks:
    - name: Create a key
      amazon.aws.kms_key:
        alias: ansible
        tags: { team: pay }
      register: created
      failed_when: created is failed or created is not changed

    - name: Update the key
      amazon.aws.kms_key: &updated
        alias: ansible
        description: updated
        enable_key_rotation: true
        policy: "{{ key_policy | to_json }}"
        tags: { owner: mail }
      register: result
      failed_when: result is failed or result is not changed

    - name: Repeat the update without a change
      amazon.aws.kms_key: *updated
      register: result
      failed_when: result is failed or result is changed

    - name: Find the key among all keys
      amazon.aws.kms_key_info:
        filters: { "tag:owner": mail }
      register: found

    - name: Check its description
      ansible.builtin.assert:
        that:
          - found.kms_keys | map(attribute="key_id") | list == [created.key_id]
          - found.kms_keys[0].key_policies == [key_policy]
          - found.kms_keys[0].grants == []
          - found.kms_keys[0].enable_key_rotation

    - name: Delete the key
      amazon.aws.kms_key:
        alias: ansible
        state: absent
      register: result
      failed_when: result is failed or result.key_state != "PendingDeletion"

    - name: Bring the key back
      amazon.aws.kms_key: *updated
      register: result
      failed_when: result is failed or result.key_state != "Enabled"
