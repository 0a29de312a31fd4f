AllCops:
  TargetRubyVersion: 3.1
  NewCops: enable
  SuggestExtensions: false
Layout/LineLength:
  Max: 100
Metrics/AbcSize:
  Max: 25
